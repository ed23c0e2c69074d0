# Three nodes, each with a disk of its own. See examples/service/README.md.
apiVersion: v1
kind: Service
metadata:
  name: shop-nodes
spec:
  clusterIP: None
  # They get ready together, so they have to find one another before.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: nodes, port: 8080 }
    - { name: monitor, port: 9000 }
---
# For users: only the pods that are ready, and not the monitor.
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { port: 80, targetPort: 8080 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-nodes
  replicas: 3
  # Otherwise, the first one would have to be ready before the second one starts.
  podManagementPolicy: Parallel
  # With Parallel, a RollingUpdate may stop one pod while another is down, and it ignores the disruption budget.
  # Roll out with the script in examples/data-nodes/kubernetes.md.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      # Never two on one machine, whose failure would take the majority. On two machines, the third pod stays pending.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: shop }
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      # For preStop, the graceful shutdown, and the last writes of the backup.
      terminationGracePeriodSeconds: 60
      containers:
        - name: shop
          image: shop:1
          env:
            - name: NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: HOST, value: $(NAME).shop-nodes }
            - { name: NODES, value: "shop-0.shop-nodes:8080,shop-1.shop-nodes:8080,shop-2.shop-nodes:8080" }
            # For autopilot: as many as `replicas`. To scale down, first roll out a lower value.
            - { name: MEMBERS, value: "3" }
            # Add this key after the first start: then pods with empty volumes never found a second cluster.
            - name: CLUSTER
              valueFrom: { secretKeyRef: { name: shop, key: cluster, optional: true } }
            - { name: MONITOR_PORT, value: "9000" }
            - { name: DATA, value: /data/db }
            # kubectl create secret generic shop --from-literal=nodes="$(openssl rand -base64 32)"
            - name: SECRET
              valueFrom: { secretKeyRef: { name: shop, key: nodes } }
            # Only during a rotation of the secret.
            - name: SECOND_SECRET
              valueFrom: { secretKeyRef: { name: shop, key: second, optional: true } }
            # Without this key, there are no admin commands.
            - name: ADMIN_TOKEN
              valueFrom: { secretKeyRef: { name: shop, key: admin, optional: true } }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          # For memory, see docs/reference/limits.md#memory. No CPU limit, since a throttled node slows all writes.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
          # Requests still arrive for a moment after the pod has begun to terminate.
          lifecycle:
            preStop:
              exec: { command: [sleep, "5"] }
          # Up to ten minutes for a start, before the liveness probe counts.
          startupProbe:
            httpGet: { path: /monitor/livez, port: 9000 }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /monitor/livez, port: 9000 }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: 9000 }
            periodSeconds: 2
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
