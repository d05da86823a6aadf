# Publishes the free space of the pools, so that a pod is not scheduled if its volume does not fit
# (WaitForFirstConsumer). After you enable this, pods with new volumes stay Pending for about a minute, until the first
# CSIStorageCapacity objects exist.
# csi-provisioner deletes those objects at once if the nodes have no topology. In that case, add
# `topology: {kubernetes.io/os: linux}` to the nodes' configuration.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [objects.yaml]
patches:
- {path: csidriver.yaml, target: {kind: CSIDriver}}
- {path: statefulset.yaml, target: {kind: StatefulSet}}
