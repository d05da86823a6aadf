# Puts several storage hosts behind one driver. List this component last, and follow "Many storage hosts" in ../../README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [rbac.yaml, deployment.yaml]
configMapGenerator:
- name: tarn-router
  namespace: tarn
  files: [router.yaml]
patches:
- target: {kind: StatefulSet, name: tarn-controller}
  path: controller.yaml
# The router takes over these roles, so the old sidecars lose their access before a router starts.
- target: {kind: "(Cluster)?RoleBinding", name: tarn-(controller|claims|snapshots|token-review|capacity|chap)}
  patch: |-
    - {op: replace, path: /subjects, value: [{kind: ServiceAccount, name: tarn-router, namespace: tarn}]}
# Only the router publishes the addresses of the key service.
- target: {kind: Role, name: tarn-keys}
  patch: |-
    - {op: remove, path: /rules/0}
- target: {kind: Secret, name: tarn-controller-token}
  patch: |-
    apiVersion: v1
    kind: Secret
    metadata: {name: tarn-controller-token}
    $patch: delete
- target: {kind: NetworkPolicy, name: tarn-no-ingress}
  patch: |-
    - {op: add, path: /spec/ingress/0/ports/-, value: {protocol: TCP, port: 9806}}
    - {op: add, path: /spec/ingress/0/ports/-, value: {protocol: TCP, port: 9802}}
