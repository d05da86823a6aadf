# For pools with `chap: secrets`: the sidecars read the Secrets that a StorageClass names
# (csi.storage.k8s.io/controller-publish-secret-name and the like), which must be in the namespace tarn-chap.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [namespace.yaml, objects.yaml]
