# For CSI 0.2 on Kubernetes 1.10 and 1.11, with matching sidecars. This overlay is not generated from the chart, because those
# versions lack CSIDriver, the resizer, the snapshotter and socket registration. The API server and the kubelets need
# --allow-privileged=true.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- rbac.yaml
- statefulset.yaml
- daemonset.yaml
- classes.yaml
labels:
- pairs: {app.kubernetes.io/name: tarn}
configMapGenerator:
- name: tarn-controller
  namespace: tarn
  files: [controller.yaml]
- name: tarn-node
  namespace: tarn
  files: [node.yaml]
images:
- {name: tarn, newName: ghcr.io/tarn-csi/tarn, newTag: dev}
- {name: csi-provisioner, newName: quay.io/k8scsi/csi-provisioner, newTag: v0.2.1}
- {name: csi-attacher, newName: quay.io/k8scsi/csi-attacher, newTag: v0.2.0}
- {name: driver-registrar, newName: quay.io/k8scsi/driver-registrar, newTag: v0.2.0}
