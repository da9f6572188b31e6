apiVersion: apps/v1
kind: Deployment
metadata:
  name: election-agent
spec:
  template:
    spec:
      containers:
        - name: election-agent
          env:
            - name: EA_LIMIT_ALL_STREAMS # a connection needs more memory with TLS
              value: "4096"
            - name: EA_TLS_CERT
              value: /run/tls/tls.crt
            - name: EA_TLS_KEY
              value: /run/tls/tls.key
            - name: EA_ADMIN_TLS # probes and metrics stay plaintext
              value: "false"
            - name: EA_AUTH_TOKENS_FILE
              value: /run/auth/tokens
          volumeMounts:
            - name: tls
              mountPath: /run/tls
              readOnly: true
            - name: auth
              mountPath: /run/auth
              readOnly: true
      volumes:
        - name: tls
          secret:
            secretName: election-agent-tls
        - name: auth
          secret:
            secretName: election-agent-auth
