package machines

import (
	"bytes"
	"path/filepath"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

// None is a request or a result without content.
type None struct{}

// A holder makes these calls on a host that has joined.
const (
	Deliver  link.Method[Delivery, HostState] = "DeliverRoster"
	ReadKeys link.Method[None, Secrets]       = "ReadKeys"
)

// A holder makes these calls on `tarn join`, in this order. Refuse ends the join at any point, and has the reason.
const (
	Greet   link.Method[None, None]            = "Greet"
	Propose link.Method[Proposal, Application] = "ProposeJoin"
	Admit   link.Method[Welcome, None]         = "AdmitJoin"
	// Postpone has the reason why the machine must wait for another call.
	Postpone link.Method[string, None] = "PostponeJoin"
	Refuse   link.Method[string, None] = "RefuseJoin"
)

// Delivery brings a host up to date.
type Delivery struct {
	Roster Roster `json:"roster"`
	// Enforce makes the call fail unless all removed nodes have lost their publications.
	Enforce bool `json:"enforce,omitempty"`
}

// HostState is a host's state after a delivery.
type HostState struct {
	Roster Roster `json:"roster"`
	// Shared describes the credentials that the host accepts from any machine.
	Shared []string `json:"shared,omitempty"`
	// Refusal is the reason why the host keeps its previous settings.
	Refusal string `json:"refusal,omitempty"`
	// Successors has the fingerprints of the host's former CAs that have replaced its present one.
	Successors []string `json:"successors,omitempty"`
}

// HostKeys holds the secrets that a host passes on to a joining host.
type HostKeys struct {
	KMS []config.KMS `json:"kms,omitempty"`
	// KMSKeys is the key file of Tarn's provider, and PairKey that of corosync.
	KMSKeys []byte `json:"kmsKeys,omitempty"`
	PairKey []byte `json:"pairKey,omitempty"`
}

// AppendKeys returns a KMS key file with the lines of both files.
func AppendKeys(file, more []byte) []byte {
	for line := range bytes.Lines(more) {
		line = bytes.TrimSpace(line)
		if bytes.HasPrefix(file, line) || bytes.Contains(file, append([]byte{'\n'}, line...)) {
			continue
		}
		if len(file) > 0 && !bytes.HasSuffix(file, []byte{'\n'}) {
			line = append([]byte{'\n'}, line...)
		}
		file = slices.Concat(file, line, []byte{'\n'})
	}
	return file
}

// Proposal lets a machine check a join before either side changes anything.
type Proposal struct {
	Role     string    `json:"role"`
	Name     string    `json:"name"`
	Time     time.Time `json:"time"`
	Settings string    `json:"settings"`
	// KeyFingerprint identifies the CHAP key that the machine would get. It is empty while no master key exists.
	KeyFingerprint string `json:"keyFingerprint,omitempty"`
	// Challenge is a random text for Application.Proof.
	Challenge string `json:"challenge,omitempty"`
	// CA and Overruled are those of the Grant that will follow.
	CA        []byte   `json:"ca,omitempty"`
	Overruled []string `json:"overruled,omitempty"`
}

// Application accepts a proposal.
type Application struct {
	PublicKey []byte `json:"publicKey"`
	// Proof is the result of certs.Key.Prove. It shows that the machine has the private key.
	Proof []byte `json:"proof,omitempty"`
	// MasterKey is the host's own, if the proposal had none.
	MasterKey  []byte `json:"masterKey,omitempty"`
	HasPairKey bool   `json:"hasPairKey,omitempty"`
}

// Grant gives a machine its identity. It has no secret. The certificates are in DER form.
type Grant struct {
	CA          []byte `json:"ca"`
	Certificate []byte `json:"certificate"`
	Roster      Roster `json:"roster"`
	// Overruled has the fingerprints of the later CAs that a user has abandoned by restoring this one.
	Overruled []string `json:"overruled,omitempty"`
}

// Welcome completes a join.
type Welcome struct {
	Grant
	HostKeys
	// CHAPKey is a node's own key, or else the master key.
	CHAPKey []byte `json:"chapKey,omitempty"`
	// Authority is the content of AuthorityFile, for the failover partner of a holder.
	Authority []byte `json:"authority,omitempty"`
	// NewPools lists the pools that no other host can have yet.
	NewPools []string `json:"newPools,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// AuthorityFile returns the path of the CA on a holder outside Kubernetes.
func AuthorityFile(c config.Config) string { return filepath.Join(c.StateDir, "authority.json") }
