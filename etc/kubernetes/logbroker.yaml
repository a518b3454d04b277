# A broker with its continuous backup, for Kubernetes 1.29 or later. Set the three images, the topics and the sizes.
# logbroker-containers(7) has the steps, also for a later change of broker.ini.
apiVersion: v1
kind: ConfigMap
metadata:
  name: logbroker
data:
  broker.ini: |
    [broker]
    listen = 0.0.0.0:9092
    http = 0.0.0.0:9093
    data_dir = /var/lib/logbroker
    control = /var/lib/logbroker/control.sock
    ; A failing backup leaves the pod ready. It shows in "logbroker status" and in the metrics.
    max_backup_age = 5min

    [gateway]
    listen = 0.0.0.0:9094

    ; Without a limit, the volume fills. This one removes the oldest records of each partition.
    ;[log]
    ;retention_bytes = 1GB

    [topics]
    events = 1
---
# There is no login and no encryption. Every pod of the cluster can read and write, unless a NetworkPolicy prevents it.
apiVersion: v1
kind: Service
metadata:
  name: logbroker
spec:
  selector:
    statefulset.kubernetes.io/pod-name: logbroker-0
  ports:
    - {name: broker, port: 9092}
    - {name: status, port: 9093}
    - {name: gateway, port: 9094}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: logbroker
spec:
  # Never more: a second replica would be a second log.
  replicas: 1
  serviceName: logbroker
  # A corrected file also replaces a pod that has never become ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: logbroker}
  template:
    metadata:
      labels: {app: logbroker}
      annotations: {kubectl.kubernetes.io/default-container: broker}
    spec:
      # The broker's stop and the backup's last round share this time. A hanging bucket keeps the broker down for all of it.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 9092
        runAsGroup: 9092
        fsGroup: 9092
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Refuses an empty volume if the vault holds a backup, or cannot be reached.
        - name: guard
          image: registry.example.com/logbroker-backup:TAG
          command: [logbroker, restore, --guard, "rclone:vault:", /var/lib/logbroker]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: RCLONE_CONFIG, value: /keys/rclone.conf}
          volumeMounts:
            - {name: data, mountPath: /var/lib/logbroker, readOnly: true}
            - {name: keys, mountPath: /keys, readOnly: true}
          resources:
            limits: {memory: 256Mi}
          securityContext: &restricted
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
        # This sidecar stops after the broker, so its last round has every acknowledged record.
        # A container that exits or fails a probe makes the pod unready. So this one has no probe, and repeats a failed start.
        - name: backup
          restartPolicy: Always
          image: registry.example.com/logbroker-backup:TAG
          command:
            - sh
            - -c
            - |
              trap 'kill $!; wait $!; exit $?' TERM
              while true; do
                logbroker backup --continuous --state "/state/$BACKUP_NAME" "rclone:vault:$BACKUP_NAME" &
                wait $!
                status=$?
                # A stop in this pause has no last round, so only a refusal gets a long one.
                case $status in
                  2 | 6 | 8) pause=60; echo "after a restore, set a new BACKUP_NAME" >&2 ;;
                  *) pause=2 ;;
                esac
                echo "the backup has exited with $status; next try in $pause s" >&2
                sleep $pause &
                wait $!
              done
          env:
            # After a restore, or after the loss of the volume "state", choose a name that you have never used.
            # It must have no slash, or the backup does not start.
            - {name: BACKUP_NAME, value: first}
            - {name: RCLONE_CONFIG, value: /keys/rclone.conf}
          volumeMounts:
            - {name: data, mountPath: /var/lib/logbroker, readOnly: true}
            - {name: config, mountPath: /etc/logbroker, readOnly: true}
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: state, mountPath: /state}
          resources:
            requests: {cpu: 100m}
            limits: {memory: 256Mi}
          securityContext: *restricted
      containers:
        - name: broker
          image: registry.example.com/logbroker:TAG
          # Never probe /healthz: one closed partition would take all topics down. A recovery may take 30 minutes here.
          startupProbe:
            httpGet: {path: /readyz, port: 9093}
            periodSeconds: 2
            failureThreshold: 900
          readinessProbe:
            httpGet: {path: /readyz, port: 9093}
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /readyz, port: 9093}
            timeoutSeconds: 5
            failureThreshold: 6
          volumeMounts:
            - {name: data, mountPath: /var/lib/logbroker}
            - {name: config, mountPath: /etc/logbroker, readOnly: true}
          resources:
            requests: {cpu: 100m}
            limits: {memory: 512Mi}
          securityContext: *restricted
      volumes:
        - name: config
          configMap: {name: logbroker}
        # A broker that has its records also starts without the keys.
        - name: keys
          secret: {secretName: logbroker-backup, optional: true}
  volumeClaimTemplates:
    # Kubernetes refuses a later change of these sizes. Enlarge the claim itself.
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
