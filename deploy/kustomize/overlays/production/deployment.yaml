apiVersion: apps/v1
kind: Deployment
metadata:
  name: election-agent
spec:
  replicas: null # managed by the autoscaler; a value here would reset it on every apply
  template:
    spec:
      containers:
        - name: election-agent
          resources:
            requests:
              cpu: "1"
              memory: 128Mi
            limits:
              memory: 1Gi
