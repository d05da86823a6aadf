apiVersion: v1
kind: Namespace
metadata:
  name: tarn
  # The namespace holds the master key and the KMS keys, so Flux and Argo CD must never delete it.
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
