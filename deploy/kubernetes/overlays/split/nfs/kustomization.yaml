apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The suffix also applies to the driver name: io.github.tarn-csi-nfs.
nameSuffix: -nfs
resources: [../../../base]
components:
- ../../../components/snapshots
labels:
- pairs: {app.kubernetes.io/instance: tarn-nfs}
  includeSelectors: true
configMapGenerator:
- name: tarn-controller
  namespace: tarn
  files: [controller.yaml]
- name: tarn-node
  namespace: tarn
  files: [node.yaml]
patches:
- path: driver.yaml
- path: sockets.yaml
# NFS needs no CHAP keys.
- target: {group: rbac.authorization.k8s.io, name: tarn-keys|tarn-token-review}
  patch: |-
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata: {name: any}
    $patch: delete
# Copy the driver name to every field that refers to it.
replacements:
- source: {kind: CSIDriver, fieldPath: metadata.name}
  targets:
  - select: {kind: ClusterRole, name: tarn-controller}
    fieldPaths: ["rules.*.resourceNames.[=tarn-csi]"]
  - select: {kind: StatefulSet}
    fieldPaths: ["spec.template.spec.containers.[name=tarn].env.[name=^DRIVER_NAME].value"]
  - select: {kind: DaemonSet}
    fieldPaths:
    - spec.template.spec.containers.[name=tarn].env.[name=^DRIVER_NAME].value
    - spec.template.spec.containers.[name=node-driver-registrar].env.[name=^DRIVER_NAME].value
  - select: {kind: DaemonSet}
    fieldPaths: ["spec.template.spec.volumes.[name=socket].hostPath.path"]
    options: {delimiter: /, index: 5}
