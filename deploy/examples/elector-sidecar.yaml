# An application with the elector sidecar. It requests $ELECTOR_LEADER_URL before each unit of work, and
# starts that unit only if the status is 200. See examples/elector for code.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: my-app
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: my-app-elector
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [my-app] # the election
    verbs: [delete] # OpenShift requires it to change the Lease's owner
  - apiGroups: [""]
    resources: [pods]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: my-app-elector
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: my-app-elector
subjects:
  - kind: ServiceAccount
    name: my-app
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: my-app
  labels:
    app.kubernetes.io/name: my-app
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: my-app
  template:
    metadata:
      labels:
        app.kubernetes.io/name: my-app
    spec:
      serviceAccountName: my-app
      # A native sidecar (Kubernetes 1.29 or later) stops after the application and lets Jobs complete. On
      # older versions, move it to `containers`, remove restartPolicy, and set ELECTOR_STRATEGY to owner.
      initContainers:
        - name: elector
          image: elector:1.3.0
          restartPolicy: Always
          env:
            - name: ELECTOR_ELECTION
              value: my-app
            - name: ELECTOR_ELECTION_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ELECTOR_STRATEGY
              value: renew
            - name: ELECTOR_HTTP
              value: 127.0.0.1:6060
            # The sidecar starts first. The default ports, 8080 and 9090, would be taken from the application.
            - name: ELECTOR_PROBE_ADDRESS
              value: ":28080"
            - name: ELECTOR_METRICS_ADDRESS
              value: ":29090"
          ports:
            - name: metrics
              containerPort: 29090
            - name: probes
              containerPort: 28080
          livenessProbe:
            httpGet:
              path: /healthz
              port: probes
          readinessProbe:
            httpGet:
              path: /readyz
              port: probes
          resources:
            requests:
              cpu: 5m
              memory: 8Mi
            limits:
              memory: 32Mi
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
      containers:
        - name: my-app
          image: my-app:1.0
          env:
            - name: POD_NAME # with hostNetwork, the host name is the node's name
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: ELECTOR_GET_URL
              value: http://localhost:6060/
            - name: ELECTOR_SSE_URL
              value: http://localhost:6060/sse
            - name: ELECTOR_LEADER_URL
              value: http://localhost:6060/leader
            - name: ELECTOR_PATH
              value: localhost:6060
          securityContext: # for namespaces that enforce the restricted Pod Security Standard
            runAsNonRoot: true
            runAsUser: 65532
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
