# Adopts the stopped program's data into a new volume for app-0, once. See examples/program/README.md.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The name under which the StatefulSet looks for the volume of app-0.
  name: data-app-0
  labels: { app: app }
# As `volumeClaimTemplates` in kubernetes.yaml.
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: { storage: 10Gi }
---
apiVersion: v1
kind: Pod
metadata:
  # Without the label `app: app`, so that the Services and the StatefulSet leave it alone.
  name: app-adopt
spec:
  # If it fails, its log says why. Delete the pod, and apply this file again.
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    fsGroup: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: adopt
      image: program:1
      # For a program without data, add --allow-empty, and make the volume `old` an emptyDir.
      args:
        - adopt
        - /data/node
        - --name=app-0
        - --level=data=/old/data
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      resources:
        requests: { cpu: 500m, memory: 1Gi }
        limits: { memory: 1Gi }
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: old, mountPath: /old }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-app-0 }
    # The claim that the program has used so far, with its Level directory `data`.
    - name: old
      persistentVolumeClaim: { claimName: app-old }
