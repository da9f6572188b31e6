apiVersion: apps/v1
kind: Deployment
metadata:
  name: any # the patch's target overrides the kind and the name
spec:
  template:
    spec:
      initContainers:
        - name: elector
          image: elector:1.3.0
          restartPolicy: Always
          # The second flag is empty, and so ignored, unless the pod has the annotation.
          # The flags are not in `args`, which an application's own patch would replace.
          command: [/usr/bin/elector, --strategy=renew, "--strategy=$(ELECTOR_STRATEGY)"]
          env:
            - name: ELECTOR_ELECTION
              valueFrom: {fieldRef: {fieldPath: "metadata.annotations['election-agent/election']"}}
            - name: ELECTOR_ELECTION_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # A missing annotation gives an empty variable, which counts as unset.
            - name: ELECTOR_STRATEGY
              valueFrom: {fieldRef: {fieldPath: "metadata.annotations['election-agent/strategy']"}}
            - name: ELECTOR_SERVICE
              valueFrom: {fieldRef: {fieldPath: "metadata.annotations['election-agent/service']"}}
            - name: ELECTOR_CONTAINER
              valueFrom: {fieldRef: {fieldPath: "metadata.annotations['election-agent/container']"}}
            - {name: ELECTOR_HTTP, value: "127.0.0.1:6060"}
            - {name: ELECTOR_PROBE_ADDRESS, value: ":28080"}
            - {name: ELECTOR_METRICS_ADDRESS, value: ":29090"}
          ports:
            - {name: elector-probes, containerPort: 28080}
            - {name: elector-metrics, containerPort: 29090}
          livenessProbe:
            httpGet: {path: /healthz, port: elector-probes}
          readinessProbe:
            httpGet: {path: /readyz, port: elector-probes}
            periodSeconds: 2
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          securityContext: # no runAsUser: the image has a numeric user, and OpenShift assigns its own
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: elector-token
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
      volumes:
        - name: elector-token
          # A token of the pod's service account. The kubelet renews it, and it is invalid once the pod is gone.
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]
