# Kustomize cannot print a message, but every kubectl apply prints the name of this object.
apiVersion: v1
kind: ConfigMap
metadata:
  name: warning-legacy-storage-host-label-lets-any-node-obtain-the-master-key
  namespace: tarn
data:
  warning: >-
    Any node can give itself the label tarn-csi.github.io/storage-host, attract the controller and read the master key.
    Follow "From 0.1.0" in docs/upgrade.md, remove the component legacy-storage-host-label, and delete this ConfigMap.
