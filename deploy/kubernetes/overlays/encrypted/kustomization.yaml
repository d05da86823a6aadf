# The combined overlay with Tarn's own KMS provider and encrypted classes. Use it as the resource of ../../install, and
# create the Secret tarn-kms-keys (docs/kms.md).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../combined
- objects.yaml
patches:
- path: patches.yaml
