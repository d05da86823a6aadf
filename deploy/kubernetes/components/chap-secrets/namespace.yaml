# A dedicated namespace for CHAP Secrets. A cluster-wide role would let the sidecars read every Secret.
apiVersion: v1
kind: Namespace
metadata:
  name: tarn-chap
  labels: {app.kubernetes.io/name: tarn}
