apiVersion: v1
kind: Service
metadata:
  name: election-agent
  labels:
    app.kubernetes.io/name: election-agent
spec:
  selector:
    app.kubernetes.io/name: election-agent
  ports:
    - name: grpc
      port: 443
      targetPort: grpc
      appProtocol: kubernetes.io/h2c
    - name: http
      port: 80
      targetPort: http
---
# One address per pod, for client-side gRPC load balancing.
apiVersion: v1
kind: Service
metadata:
  name: election-agent-headless
  labels:
    app.kubernetes.io/name: election-agent
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: election-agent
  ports:
    - name: grpc
      port: 443
      targetPort: grpc
    - name: admin
      port: 9090
      targetPort: admin
