# The combined overlay with Tarn's own KMS provider and encrypted classes. Use it as the resource of ../../install, and
# create the Secret tarn-kms-keys (docs/kms.md).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../combined
- objects.yaml
patches:
- path: patches.yaml
# The component registry finds the container kms by this annotation.
- patch: |-
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: tarn-controller, namespace: tarn, annotations: {tarn-overlay: encrypted}}
