# The objects common to all installations. Use an overlay, which adds the configuration and classes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- accounts.yaml
- rbac.yaml
- keys.yaml
- csidriver.yaml
- controller.yaml
- node.yaml
- disruption.yaml
- network.yaml
labels:
- pairs: {app.kubernetes.io/name: tarn}
# The images of these objects, with their versions.
images:
- {name: tarn, newName: ghcr.io/tarn-csi/tarn, newTag: dev}
- {name: csi-provisioner, newName: registry.k8s.io/sig-storage/csi-provisioner, newTag: v6.4.0}
- {name: csi-attacher, newName: registry.k8s.io/sig-storage/csi-attacher, newTag: v4.13.0}
- {name: csi-resizer, newName: registry.k8s.io/sig-storage/csi-resizer, newTag: v2.3.0}
- {name: livenessprobe, newName: registry.k8s.io/sig-storage/livenessprobe, newTag: v2.19.0}
- {name: csi-node-driver-registrar, newName: registry.k8s.io/sig-storage/csi-node-driver-registrar, newTag: v2.18.0}
