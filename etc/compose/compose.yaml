# A broker, its continuous backup and a sample consumer: "docker compose up". See logbroker-containers(7).
# The backup goes to ./backup, which is lost with this machine. To send it to a bucket, see example.env.
name: logbroker

x-confined: &confined
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 128m
  stop_grace_period: 30s
  logging: {driver: json-file, options: {max-size: 5m, max-file: "2"}}

x-with-keys: &with-keys
  <<: *confined
  image: logbroker-backup
  env_file: [{path: .env, required: false}]
  volumes:
    - records:/var/lib/logbroker
    - positions:/positions
    - backup-state:/state
    - ./backup:/backup:z
    - ./conf:/etc/logbroker:ro,z
    - ./steps.sh:/steps.sh:ro,z

services:
  # Refuses an empty broker if there is a backup, and prints the way back.
  guard: &guard
    <<: *with-keys
    build: {context: "${LOGBROKER_SOURCE:-../..}", dockerfile: etc/Containerfile, target: backup}
    command: [sh, /steps.sh, guard]
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]

  # docker compose run --rm restore NAME
  restore:
    <<: *guard
    entrypoint: [sh, /steps.sh, restore]
    command: [--help]
    profiles: [restore]

  # Compose stops the consumers, then the broker, then the backup. So the last round has all positions and all records.
  # This file needs the images of its own release, so run "docker compose build" before you use it.
  backup:
    <<: *with-keys
    command: [sh, /steps.sh, backup]
    healthcheck: {test: [CMD, sh, /steps.sh, check-backup], interval: 5s}
    depends_on: {guard: {condition: service_completed_successfully}}
    restart: unless-stopped
    # The last round gives up on a hanging bucket after 80 s. An upgrade with "up" replaces the backup while the broker runs.
    stop_grace_period: 90s

  broker:
    <<: *confined
    image: logbroker
    build: {context: "${LOGBROKER_SOURCE:-../..}", dockerfile: etc/Containerfile}
    command: [sh, /steps.sh, broker]
    volumes:
      - records:/var/lib/logbroker
      - ./conf:/etc/logbroker:ro,z
      - ./steps.sh:/steps.sh:ro,z
    # The tool, the live page and HTTP. They have no login and no encryption.
    ports: ["127.0.0.1:${LOGBROKER_PORTS:-9092-9094}:9092-9094"]
    healthcheck: {test: [CMD, logbroker, ping], interval: 5s, start_period: 10m}
    # Do not wait for a healthy backup: it needs the broker.
    depends_on: {backup: {condition: service_started}}
    restart: unless-stopped

  # Put your program here. It must depend on the broker, because the backup saves no position after the broker's stop.
  consumer:
    <<: *confined
    image: logbroker
    # This sample only prints into the container's log, which may miss records. For real work, use --exec instead of --allow-pipe.
    command: logbroker -b broker follow --checkpoint /positions/sample --timeout off --allow-pipe events
    user: "9092:9092"
    volumes:
      - positions:/positions
      # Without this, the image would leave an unused volume at each "down".
      - {type: tmpfs, target: /var/lib/logbroker}
    # The image's check is for a broker, and "up --wait" of Compose 2 fails on a disabled one. Replace it for your program.
    healthcheck: {test: [CMD, "true"], interval: 5s}
    depends_on: {broker: {condition: service_healthy}}
    restart: unless-stopped

volumes:
  records:
  positions:
  backup-state:
