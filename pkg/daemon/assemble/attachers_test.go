package assemble

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestEveryProtocolHasANodeSide(t *testing.T) {
	for _, protocol := range volume.Protocols() {
		if p := nodeProtocols[protocol]; p.attacher == nil || p.follower == nil {
			t.Errorf("nodeProtocols lacks a constructor for %s", protocol)
		}
	}
}
