# A node that cannot fetch its CHAP key from the controller reads /var/lib/tarn/node.key (mode 0600) on its host,
# instead of the Secret tarn-node-keys. The variable has a container path because tarn reads the key before the chroot.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- {path: daemonset.yaml, target: {kind: DaemonSet}}
