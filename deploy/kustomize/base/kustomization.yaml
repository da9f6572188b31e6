# Agents on Redis. Requires no cluster add-ons. See ../overlays for variants.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - serviceaccount.yaml
  - rbac.yaml
  - deployment.yaml
  - service.yaml
  - pdb.yaml
  - networkpolicy.yaml
images:
  - name: election-agent
    newTag: 1.3.0
