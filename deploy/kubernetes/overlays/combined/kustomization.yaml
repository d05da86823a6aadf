# One driver, io.github.tarn-csi, for NFS and iSCSI. Kubernetes 1.34 or later; for older ones: ../combined-1.29.
# Edit controller.yaml and node.yaml, or generate the same two ConfigMaps in an overlay of your own (behavior: replace).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../namespace
- objects.yaml
configMapGenerator:
# Kustomize appends a content hash to the names, so a configuration change replaces the pods.
- name: tarn-controller
  namespace: tarn
  files: [controller.yaml]
- name: tarn-node
  namespace: tarn
  files: [node.yaml]
