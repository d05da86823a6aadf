# A containerized node that uses the storage host of appliance.yaml.

# Serve only the Node service.
mode: node

# The socket that the kubelet connects to, as a path on the host.
endpoint: unix:///var/lib/kubelet/plugins/io.github.tarn-csi/csi.sock

# The mount point of the host's root in the container. Tarn reads this file and its
# keys, then chroots there. All other paths refer to the host.
hostRoot: /host

# The name must not change, because publications and the CHAP key depend on it. In
# Kubernetes, pass --node-name=$(NODE_NAME) instead.
nodeName: worker-1.example

# Addresses of the storage hosts. The node uses the source address of its route to
# the first as its own address.
portalHints: [192.0.2.10]

# How many volumes the orchestrator may publish to this node.
maxVolumesPerNode: 100

# The name of the Tarn instance. It must match appliance.yaml.
instance: appliance-1

# A file with the output of `tarn key worker-1.example` on the storage host. iSCSI
# volumes of pools with `chap: derived` require it.
nodeKeyFile: /etc/tarn/node.key

# Without isolation, any pod can read and write all NFS volumes of its node.
isolation:
  # Keep this node's pods and containers from NFS and iSCSI of the storage hosts.
  enabled: true
  # Source addresses or networks that may still connect, to all NFS volumes.
  allow: []
