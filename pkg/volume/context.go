package volume

// The keys of the volume context that the controller writes and a node reads. A
// node ignores other keys, because orchestrators add their own.
const (
	ContextProtocol     = "protocol"
	ContextFSType       = "fsType"
	ContextMountOptions = "mountOptions"
	// ContextEphemeral is "true" for a volume that lives only as long as its pod.
	ContextEphemeral = "csi.storage.k8s.io/ephemeral"
)

// ZoneKey is the topology key of zones, and the label of a Kubernetes Node that holds its zone.
const ZoneKey = "topology.kubernetes.io/zone"
