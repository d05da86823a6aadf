# Lets the nodes pull Tarn's image. Use it only together with the name of your own registry in `images`, because anyone could
# publish a privileged image under the default name.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: DaemonSet|StatefulSet|Deployment}
  patch: |-
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: any}
    spec: {template: {spec: {containers: [{name: tarn, imagePullPolicy: IfNotPresent}]}}}
