# With --service, the elector sidecar needs `patch` on pods, which RBAC cannot limit to one workload. This policy
# limits each sidecar to the metadata of its own pod. It requires Kubernetes 1.30 or later, and a cluster
# administrator must apply it. Replace `default` and `my-app` with the application's namespace and service account.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: my-app-own-pod
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods]}
  matchConditions:
    - name: sidecar
      expression: request.userInfo.username == 'system:serviceaccount:default:my-app'
  validations:
    - message: the sidecar may change only the metadata of its own pod
      expression: >-
        object.metadata.uid in request.userInfo.extra['authentication.kubernetes.io/pod-uid']
        && object.spec == oldObject.spec
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: my-app-own-pod
spec:
  policyName: my-app-own-pod
  validationActions: [Deny]
