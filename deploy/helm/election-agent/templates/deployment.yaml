{{- if .Values.env.EA_DRIVER }}
{{- fail "env.EA_DRIVER: set driver instead; it determines the replica count and RBAC permissions" }}
{{- end }}
{{- if .Values.env.EA_STORE }}
{{- fail "env.EA_STORE: put the URL in a Secret, and set store.secretName and driver instead" }}
{{- end }}
{{- if and (eq .Values.driver "postgres") (not .Values.store.secretName) }}
{{- fail "store.secretName: required with driver postgres" }}
{{- end }}
{{- if and .Values.tls.clientCASecretName (not .Values.tls.secretName) }}
{{- fail "tls.clientCASecretName: requires tls.secretName" }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  labels:
    app.kubernetes.io/name: election-agent
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
{{- if eq .Values.driver "embedded" }}
  replicas: 1 # two embedded stores would elect independently
  strategy:
    type: Recreate
{{- else if not .Values.autoscaling.enable }}
  replicas: {{ .Values.replicas }}
{{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: election-agent
      app.kubernetes.io/instance: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: election-agent
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      serviceAccountName: {{ .Release.Name }}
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
              app.kubernetes.io/instance: {{ .Release.Name }}
      containers:
        - name: election-agent
          image: "{{ .Values.image.repository }}:{{ include "tag" .Values.image.tag }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: EA_DRIVER # makes an empty URL an error, instead of one embedded store per replica
              value: {{ .Values.driver }}
{{- if .Values.store.secretName }}
            - name: EA_STORE
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.store.secretName | quote }}
                  key: {{ .Values.store.key | quote }}
{{- else if eq .Values.driver "redis" }}
            - name: EA_REDIS_URLS
              valueFrom:
                secretKeyRef:
                  name: {{ .Values.redis.secretName }}
                  key: redis-urls
{{- end }}
{{- if eq .Values.driver "embedded" }}
            - name: EA_EMBEDDED_PATH
              value: ":memory:"
{{- end }}
            - name: EA_KUBE_ENABLE
              value: {{ .Values.kube.enable | quote }}
            - name: EA_KUBE_CACHE
              value: {{ .Values.kube.cache | quote }}
            - name: EA_GRPC_PORT
              value: {{ .Values.ports.grpc | quote }}
            - name: EA_HTTP_PORT
              value: {{ .Values.ports.http | quote }}
{{- if not .Values.env.EA_NAME }}
            - name: EA_NAME # the same for all replicas: standby is stored per name
              value: {{ .Release.Name | quote }}
{{- end }}
            - name: EA_ADMIN_PORT
              value: {{ .Values.ports.admin | quote }}
{{- if .Values.tls.secretName }}
            - name: EA_TLS_CERT
              value: /run/tls/tls.crt
            - name: EA_TLS_KEY
              value: /run/tls/tls.key
            - name: EA_ADMIN_TLS
              value: "false"
{{- end }}
{{- if .Values.tls.clientCASecretName }}
            - name: EA_TLS_CLIENT_CA
              value: /run/client-ca/ca.crt
{{- end }}
{{- if .Values.auth.secretName }}
            - name: EA_AUTH_TOKENS_FILE
              value: /run/auth/tokens
{{- end }}
{{- range $name, $value := .Values.env }}
            - name: {{ $name }}
              value: {{ include "typed" $value | quote }}
{{- end }}
          ports:
            - name: grpc
              containerPort: {{ .Values.ports.grpc }}
            - name: http
              containerPort: {{ .Values.ports.http }}
            - name: admin
              containerPort: {{ .Values.ports.admin }}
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
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
{{- if or .Values.tls.secretName .Values.auth.secretName .Values.extraVolumeMounts }}
          volumeMounts:
{{- if .Values.tls.secretName }}
            - name: tls
              mountPath: /run/tls
              readOnly: true
{{- end }}
{{- if .Values.tls.clientCASecretName }}
            - name: client-ca
              mountPath: /run/client-ca
              readOnly: true
{{- end }}
{{- if .Values.auth.secretName }}
            - name: auth
              mountPath: /run/auth
              readOnly: true
{{- end }}
{{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
{{- end }}
{{- end }}
{{- if or .Values.tls.secretName .Values.auth.secretName .Values.extraVolumes }}
      volumes:
{{- if .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ .Values.tls.secretName }}
{{- end }}
{{- if .Values.tls.clientCASecretName }}
        - name: client-ca
          secret:
            secretName: {{ .Values.tls.clientCASecretName }}
{{- end }}
{{- if .Values.auth.secretName }}
        - name: auth
          secret:
            secretName: {{ .Values.auth.secretName }}
{{- end }}
{{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
{{- end }}
