# This is the only file to edit for an installation with kustomize (docs/install.md).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

# Use ../overlays/combined-1.29 before Kubernetes 1.34.
resources: [../overlays/combined]

components:
# Remove this line if the cluster has the snapshot CRDs.
- ../components/without-snapshots

# The image that you have imported. If you have pushed it instead, set newName, and add the component ../components/registry.
images:
- {name: ghcr.io/tarn-csi/tarn, newName: ghcr.io/tarn-csi/tarn, newTag: dev}

# Your pools and networks. deploy/samples explains all settings.
configMapGenerator:
- name: tarn-controller
  namespace: tarn
  behavior: replace
  literals:
  - |
    controller.yaml=
    protocols: [nfs, iscsi]
    pools:
      - name: tank
        parent: tank/csi
        addresses: [192.0.2.10]
    nodeNetworks: [192.0.2.0/24]

# The rest needs no change. The nodes read the same configuration as the controller.
replacements:
- source: {kind: ConfigMap, name: tarn-controller, fieldPath: 'data.[controller.yaml]'}
  targets:
  - select: {kind: ConfigMap, name: tarn-node}
    fieldPaths: ['data.[node.yaml]']
# The namespace holds the master key and the KMS keys, so `kubectl delete -k` must not remove it.
patches:
- patch: '{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "tarn"}, "$patch": "delete"}'
