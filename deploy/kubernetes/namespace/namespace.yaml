apiVersion: v1
kind: Namespace
metadata:
  name: tarn
  labels:
    app.kubernetes.io/name: tarn
    # Tarn's pods need privileged access to the host. See docs/security.md.
    pod-security.kubernetes.io/enforce: privileged
  # The namespace holds the master key and the KMS keys, so Flux and Argo CD must never delete it.
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
