apiVersion: apps/v1
kind: Deployment
metadata:
  name: election-agent
  labels:
    app.kubernetes.io/name: election-agent
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: election-agent
  template:
    metadata:
      labels:
        app.kubernetes.io/name: election-agent
    spec:
      serviceAccountName: election-agent
      terminationGracePeriodSeconds: 30 # more than preStop and EA_SHUTDOWN_TIMEOUT together
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
        # Lets a non-root user bind ports 443 and 80. Added capabilities do not apply to such a user.
        sysctls:
          - name: net.ipv4.ip_unprivileged_port_start
            value: "0"
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: election-agent
      containers:
        - name: election-agent
          image: election-agent
          env:
            - name: EA_DRIVER # makes an empty URL an error, instead of one embedded store per replica
              value: redis
            - name: EA_REDIS_URLS
              valueFrom:
                secretKeyRef:
                  name: election-agent
                  key: redis-urls
            - name: EA_NAME # standby is stored per name: use one for all replicas, and a different one at each site
              value: election-agent
            - name: EA_ADMIN_PORT
              value: "9090"
            - name: EA_BIND
              value: "::"
            - name: EA_LIMIT_ALL_STREAMS # fits the memory limit, so change both together
              value: "10240"
          ports:
            - name: grpc
              containerPort: 443
            - name: http
              containerPort: 80
            - name: admin
              containerPort: 9090
          # Probes use the admin port, which responds even when the connection limit is reached.
          livenessProbe:
            httpGet:
              path: /livez
              port: admin
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # Keep serving until every node has removed this pod from its endpoints.
          lifecycle:
            preStop:
              exec:
                command: [sleep, "5"]
          resources:
            requests:
              cpu: 100m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
