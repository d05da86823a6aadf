# The combined overlay for Kubernetes 1.29 to 1.33, which lack the v1 VolumeAttributesClass.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../combined]
patches:
- path: patches.yaml
- target: {kind: VolumeAttributesClass}
  patch: |-
    apiVersion: storage.k8s.io/v1
    kind: VolumeAttributesClass
    metadata: {name: any}
    $patch: delete
