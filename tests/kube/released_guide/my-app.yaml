# From the Kubernetes guide of build 4. Manifests like this must keep working.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: my-app
  labels:
    election-agent/elector: enabled
spec:
  replicas: 3
  selector:
    matchLabels: {app: my-app}
  template:
    metadata:
      labels: {app: my-app}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: my-app
          image: registry.example/my-app:1.0
          ports: [{containerPort: 8080}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
