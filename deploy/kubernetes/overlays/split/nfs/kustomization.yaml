apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [objects.yaml]
configMapGenerator:
- name: tarn-controller-nfs
  namespace: tarn
  files: [controller.yaml]
- name: tarn-node-nfs
  namespace: tarn
  files: [node.yaml]
