package volume

// CHAPMode is how a pool's targets authenticate initiators.
type CHAPMode string

// The authentication modes.
const (
	// CHAPDerived computes the password from the node's key and the volume's UUID.
	CHAPDerived CHAPMode = "derived"
	// CHAPSecrets reads the credentials from the secrets of the CSI request.
	CHAPSecrets CHAPMode = "secrets"
	// CHAPNone disables CHAP. The target checks only the initiator name.
	CHAPNone CHAPMode = "none"
)

// Valid reports whether m is a known mode.
func (m CHAPMode) Valid() bool { return m == CHAPDerived || m == CHAPSecrets || m == CHAPNone }
