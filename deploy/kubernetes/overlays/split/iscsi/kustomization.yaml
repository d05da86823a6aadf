apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [objects.yaml]
configMapGenerator:
- name: tarn-controller-iscsi
  namespace: tarn
  files: [controller.yaml]
- name: tarn-node-iscsi
  namespace: tarn
  files: [node.yaml]
