# Lets the nodes pull Tarn's image. Use it only together with the name of your own registry in `images`, because anyone could
# publish a privileged image under the default name.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: DaemonSet|StatefulSet}
  patch: |-
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: any}
    spec: {template: {spec: {containers: [{name: tarn, imagePullPolicy: IfNotPresent}]}}}
# The overlay csi-0.2 has neither this label nor this container.
- target: {kind: StatefulSet, labelSelector: app.kubernetes.io/managed-by=kustomize}
  patch: |-
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: any}
    spec: {template: {spec: {initContainers: [{name: sidecar-token, imagePullPolicy: IfNotPresent}]}}}
- target: {kind: StatefulSet, annotationSelector: tarn-overlay=encrypted}
  patch: |-
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: any}
    spec: {template: {spec: {containers: [{name: kms, imagePullPolicy: IfNotPresent}]}}}
