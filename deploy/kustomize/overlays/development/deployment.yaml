apiVersion: apps/v1
kind: Deployment
metadata:
  name: election-agent
spec:
  replicas: 1
  strategy:
    type: Recreate # two embedded stores would elect independently
    rollingUpdate: null
  template:
    spec:
      containers:
        - name: election-agent
          env:
            - name: EA_REDIS_URLS
              $patch: delete
            - name: EA_DRIVER
              value: embedded
            - name: EA_EMBEDDED_PATH
              value: ":memory:"
            - name: EA_LOG_LEVEL
              value: debug
