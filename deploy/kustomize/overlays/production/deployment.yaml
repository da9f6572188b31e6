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
          env:
            - name: EA_LIMIT_ALL_STREAMS # fits the memory limit, so change both together
              value: "43008"
          resources:
            requests:
              cpu: "1"
              memory: 128Mi
            limits:
              memory: 1Gi
