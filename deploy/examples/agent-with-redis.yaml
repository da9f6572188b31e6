# Three independent Redis nodes, and the Secret that kustomize/base and the chart read:
#
#     kubectl apply -f deploy/examples/agent-with-redis.yaml
#     kubectl apply -k deploy/kustomize/base
#
# The cluster needs at least three Kubernetes nodes, because each Redis pod requires its own. With one node,
# two pods stay Pending and no agent becomes ready. For a trial, remove `affinity` below.
#
# Each node keeps its data with AOF, on a volume of the default StorageClass. Without that, leaders lose their
# leases if one node restarts while another is missing.
#
# A restarted node is excluded from the quorum until any leases that it lost are restored or have expired.
# Two nodes must therefore not restart in quick succession. The readiness delay, the PodDisruptionBudget and
# the anti-affinity rule prevent that. Keep the delay (60 s) above your longest term.
apiVersion: v1
kind: Secret
metadata:
  name: election-agent
type: Opaque
stringData:
  redis-urls: redis://election-redis-0.election-redis:6379/0,redis://election-redis-1.election-redis:6379/0,redis://election-redis-2.election-redis:6379/0
---
apiVersion: v1
kind: Service
metadata:
  name: election-redis
  labels:
    app.kubernetes.io/name: election-redis
spec:
  clusterIP: None
  publishNotReadyAddresses: true # agents connect immediately; readiness only paces restarts
  selector:
    app.kubernetes.io/name: election-redis
  ports:
    - name: redis
      port: 6379
      targetPort: redis
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: election-redis
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: election-redis
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: election-redis
  labels:
    app.kubernetes.io/name: election-redis
spec:
  serviceName: election-redis
  replicas: 3
  podManagementPolicy: Parallel # start all nodes together; updates still roll one at a time
  selector:
    matchLabels:
      app.kubernetes.io/name: election-redis
  template:
    metadata:
      labels:
        app.kubernetes.io/name: election-redis
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        fsGroup: 999
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: election-redis
      containers:
        - name: redis
          image: redis:7
          args: ["--dir", "/data", "--appendonly", "yes", "--appendfsync", "always", "--maxmemory-policy", "noeviction", "--protected-mode", "no"]
          ports:
            - name: redis
              containerPort: 6379
          readinessProbe:
            tcpSocket:
              port: redis
            initialDelaySeconds: 60
          resources:
            requests:
              cpu: 100m
              memory: 64Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
