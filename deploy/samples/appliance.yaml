# A single storage host that runs the controller as a systemd unit, for an orchestrator
# that calls its socket. The nodes use node.yaml. With Kubernetes, use hosts.yaml.

# Serve only the Controller service.
mode: controller

# The socket that the orchestrator connects to.
endpoint: unix:///run/tarn/csi.sock

# The pools that this host serves.
pools:
    # The name that storage classes use.
  - name: tank
    # The dataset under which volumes are created.
    parent: tank/csi
    # The IP addresses at which nodes reach this host, in order of preference.
    addresses: [192.0.2.10]

# The networks that node addresses must belong to.
nodeNetworks: [192.0.2.0/24]

# The name of this Tarn instance. It must match node.yaml.
instance: appliance-1

# The CHAP master key. Create it once with `tarn key --create` and back it up. `tarn
# key NODE` derives each node's key. Replacing the master key locks out every node.
masterKeyFile: /etc/tarn/master.key

# Serve metrics, health probes and the status page on loopback.
httpAddress: 127.0.0.1:9805

# Write JSON logs for a log collector.
logFormat: json
