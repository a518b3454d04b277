# A pod for a drill, "logbroker seek" and "logbroker repair"; see logbroker-containers(7). Set the image.
# It has the keys and can write the records, so delete it after use.
apiVersion: v1
kind: Pod
metadata:
  name: logbroker-tools
spec:
  # Only one node at a time can mount the broker's claim.
  affinity:
    podAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app: logbroker}
  # sleep ignores SIGTERM here.
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 9092
    runAsGroup: 9092
    fsGroup: 9092
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: tools
      image: registry.example.com/logbroker-backup:TAG
      command: [sleep, infinity]
      env:
        - {name: RCLONE_CONFIG, value: /keys/rclone.conf}
      volumeMounts:
        - {name: data, mountPath: /var/lib/logbroker}
        - {name: keys, mountPath: /keys, readOnly: true}
        - {name: scratch, mountPath: /scratch}
        - {name: positions, mountPath: /positions}
      resources:
        requests: {memory: 128Mi}
        limits: {memory: 1Gi}
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: data-logbroker-0}
    - name: keys
      secret: {secretName: logbroker-backup, optional: true}
    # A drill needs room for all records on the node's disk.
    - name: scratch
      emptyDir: {sizeLimit: 11Gi}
    # For a seek, replace emptyDir with the claim of a consumer that runs as user 9092:
    #   persistentVolumeClaim: {claimName: mailer}
    - name: positions
      emptyDir: {}
