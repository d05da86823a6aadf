# Publishes the free space of the pools, so that a pod is not scheduled if its volume does not fit
# (WaitForFirstConsumer). After you enable this, pods with new volumes stay Pending for about a minute, until the first
# CSIStorageCapacity objects exist.
# csi-provisioner deletes those objects at once if the nodes have no topology. In that case, add
# `topology: {kubernetes.io/os: linux}` to the nodes' configuration.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [rbac.yaml]
patches:
- target: {kind: CSIDriver}
  patch: |-
    - {op: replace, path: /spec/storageCapacity, value: true}
- target: {kind: StatefulSet, name: tarn-controller}
  patch: |-
    apiVersion: apps/v1
    kind: StatefulSet
    metadata: {name: tarn-controller}
    spec:
      template:
        spec:
          containers:
          - name: csi-provisioner
            args:
            - --csi-address=/csi/csi.sock
            - --timeout=150s
            - --worker-threads=16
            - --retry-interval-max=1m
            - --extra-create-metadata
            - --controller-publish-readonly
            - --enable-capacity
            # The StatefulSet owns the objects: one level above the pod.
            - --capacity-ownerref-level=1
            env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
            - name: POD_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
