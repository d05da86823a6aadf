apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
# The suffix also applies to the driver name: io.github.tarn-csi-iscsi.
nameSuffix: -iscsi
resources: [../../../base]
components:
- ../../../components/snapshots
labels:
- pairs: {app.kubernetes.io/instance: tarn-iscsi}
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
- target: {kind: NetworkPolicy}
  patch: |-
    - {op: replace, path: /spec/ingress/0/ports/0/port, value: 19816}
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
