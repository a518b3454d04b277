# A broker with its continuous backup, for Kubernetes 1.29 or later; see logbroker-containers(7).
# Set the three images, the topics and the sizes. Write an rclone.conf with the remote "vault", as in logbroker-backup(7). Then:
#
#   kubectl create secret generic logbroker-backup --from-file=rclone.conf
#   kubectl apply -f logbroker.yaml
#
# Keep a copy of rclone.conf outside the cluster. Without it, the backup cannot be read.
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
    check_host = always
    ; Add each name that HTTP clients use, such as logbroker.shop.svc from another namespace.
    allow_host = logbroker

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
      # Up to 90 seconds for the backup's last round, and the rest for the broker.
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 9092
        runAsGroup: 9092
        fsGroup: 9092
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Refuses an empty volume if the vault holds a backup, or cannot be reached. restore.yaml has the way back.
        - name: guard
          image: registry.example.com/logbroker-backup:TAG
          command: [logbroker, restore, --guard, "rclone:vault:", /var/lib/logbroker]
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
        # With this restartPolicy, the broker keeps running. It stops after the backup, whose last round needs it.
        - name: broker
          restartPolicy: Always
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
      containers:
        # A container that exits or fails a probe makes the pod unready. So this one has no probe, and repeats a failed start.
        - name: backup
          image: registry.example.com/logbroker-backup:TAG
          command:
            - sh
            - -c
            - |
              trap 'kill $!; wait $!; exit $?' TERM
              while true; do
                logbroker backup --continuous --state "/state/$BACKUP_NAME" "rclone:vault:$BACKUP_NAME" &
                wait $!
                echo "the backup has exited with $?; next try in a minute" >&2
                sleep 60 &
                wait $!
              done
          env:
            # After a restore, or after the loss of the volume "state", choose a name that you have never used.
            # It must have no slash, or the guard does not find the backup.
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
      volumes:
        - name: config
          configMap: {name: logbroker}
        # A broker that has its records also starts without the keys.
        - name: keys
          secret: {secretName: logbroker-backup, optional: true}
  volumeClaimTemplates:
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
