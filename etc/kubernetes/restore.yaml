# Restores a backup into the empty volume that the guard of logbroker.yaml has refused. Set the image.
# logbroker-containers(7) has the steps.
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
