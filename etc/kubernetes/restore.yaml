# Restores a backup into the empty volume that the guard of logbroker.yaml has refused; see logbroker-containers(7).
# Set the image. The guard's log names the backup to restore, here "first":
#
#   kubectl logs logbroker-0 -c guard
#   kubectl scale statefulset logbroker --replicas=0
#   kubectl wait --for=delete --timeout=3m pod/logbroker-0
#   sed s/NAME/first/ restore.yaml | kubectl create -f -
#   kubectl get --watch job logbroker-restore     # until it is complete, or has failed
#   kubectl logs job/logbroker-restore            # keep the positions, for "logbroker seek --at-most"
#   kubectl delete job logbroker-restore
#
# If it has failed, see "If the restore fails" in logbroker-backup(7). Otherwise give the backup a new name in logbroker.yaml,
# and apply that file, which also scales to 1. Keep the producers stopped until the consumers have had that seek.
apiVersion: batch/v1
kind: Job
metadata:
  name: logbroker-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 9092
        runAsGroup: 9092
        fsGroup: 9092
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: restore
          image: registry.example.com/logbroker-backup:TAG
          command: [logbroker, restore, "rclone:vault:NAME", /var/lib/logbroker]
          env:
            - {name: RCLONE_CONFIG, value: /keys/rclone.conf}
          volumeMounts:
            - {name: data, mountPath: /var/lib/logbroker}
            - {name: keys, mountPath: /keys, readOnly: true}
          resources:
            limits: {memory: 1Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-logbroker-0}
        - name: keys
          secret: {secretName: logbroker-backup}
