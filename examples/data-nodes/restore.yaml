# Restores an archive into a new volume for db-0. See "Restore the cluster" in examples/data-nodes/kubernetes.md.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The name under which the StatefulSet looks for the volume of db-0.
  name: data-db-0
  labels: { app: db }
# As `volumeClaimTemplates` in kubernetes.yaml.
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 10Gi }
---
apiVersion: v1
kind: Pod
metadata:
  # Without the label `app: db`, so that the Service and the StatefulSet leave it alone.
  name: db-restore
spec:
  # An interrupted restore goes on where it was.
  restartPolicy: OnFailure
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    fsGroup: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: restore
      image: quorum-level:1
      # Only its owner may read the directory, as if `serve` had made it.
      command: [sh, -c, 'umask 077 && exec quorum-level "$@"', sh]
      # For an earlier moment, add --to=TIME.
      args:
        - restore
        - s3://BUCKET/PREFIX
        - /data/db
      # Give it the variables or the service account with which the nodes reach the archive, and QUORUM_LEVEL_KEY.
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      resources:
        requests: { cpu: 500m, memory: 1Gi }
        limits: { memory: 1Gi }
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-db-0 }
