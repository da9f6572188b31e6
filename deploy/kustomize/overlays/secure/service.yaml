apiVersion: v1
kind: Service
metadata:
  name: election-agent
spec:
  ports:
    - name: grpc
      port: 443
      appProtocol: https
    - name: http
      port: 80
      appProtocol: https
