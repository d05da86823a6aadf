package replica

import (
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// password identifies the stored credentials of one publication in a pool with chap: secrets. They are files in the
// state directory, so no round copies them.
type password struct {
	Volume string `json:"volume"`
	UUID   string `json:"uuid"`
	Node   string `json:"node"`
	Digest string `json:"digest"`
}

// passwords lists the credentials that the nodes need after a handover.
func (p *Pool) passwords(volumes []*record.Volume) (list []password, _ error) {
	for _, r := range volumes {
		if !r.Params.HasCredentials() {
			continue
		}
		for _, node := range r.NetworkNodes() {
			digest, err := p.Served.PasswordDigest(r.UUID, node)
			if err != nil {
				return nil, err
			}
			if digest != "" {
				list = append(list, password{r.ID.String(), r.UUID, node, digest})
			}
		}
	}
	return list, nil
}

// checkPasswords returns an error unless this host has the sender's credentials. Its own files can be left from an
// earlier migration, and predate a change of the Secret.
func (p *Pool) checkPasswords(wanted []password) error {
	var volumes []string
	for _, w := range wanted {
		digest, err := p.Served.PasswordDigest(w.UUID, w.Node)
		if err != nil {
			return fmt.Errorf("the target cannot read a password of chap: secrets: %w", err)
		}
		if digest != w.Digest {
			volumes = append(volumes, volume.Printable(w.Volume))
		}
	}
	if len(volumes) == 0 {
		return nil
	}
	return fmt.Errorf("the target lacks the current passwords of %s: copy the folder chap of the state directory there", volume.ShortList(slices.Compact(volumes)))
}
