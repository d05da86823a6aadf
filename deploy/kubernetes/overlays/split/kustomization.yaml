# Two drivers, io.github.tarn-csi-nfs and io.github.tarn-csi-iscsi, each with the CSIDriver fields that suit its protocol,
# and a parent dataset each. Kubernetes 1.35 or later.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../namespace
- nfs
- iscsi
