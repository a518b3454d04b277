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
    ports: ["127.0.0.1:9092-9094:9092-9094"]
    healthcheck: {test: [CMD, logbroker, ping], interval: 5s, start_period: 10m}
    depends_on: {guard: {condition: service_completed_successfully}}
    restart: unless-stopped

  backup:
    <<: *with-keys
    command: [sh, /steps.sh, backup]
    healthcheck: {test: [CMD, sh, /steps.sh, check-backup], interval: 5s}
    depends_on: {broker: {condition: service_healthy}}
    restart: unless-stopped
    stop_grace_period: 90s

  # Put your program here. It depends on the backup so that it stops first, and the last round has its position.
  consumer:
    <<: *confined
    image: logbroker
    command: logbroker -b broker follow --checkpoint /positions/sample --since @0 --timeout off events
    user: "9092:9092"
    volumes: ["positions:/positions"]
    healthcheck: {disable: true}
    depends_on: [backup]
    restart: unless-stopped

volumes:
  records:
  positions:
  backup-state:
