# Enables inline volumes for pods on the storage host (docs/storage-classes.md, "Ephemeral volumes"). The node plugin
# calls the local controller to create and destroy them with the pod. Such pods cannot start on other nodes. Anyone who
# can create pods can use these volumes, within the limits in daemonset.yaml (docs/security.md).
#
# volumeLifecycleModes is immutable, so delete the CSIDriver of an existing installation first. Mounts are not affected.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- {path: csidriver.yaml, target: {kind: CSIDriver}}
- {path: statefulset.yaml, target: {kind: StatefulSet}}
- {path: daemonset.yaml, target: {kind: DaemonSet}}
