package mover_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestOnlyTheOldDriversHostIsAccepted(t *testing.T) {
	for name, c := range map[string]struct {
		hostName, server, resolvesTo, node string
		isAccepted                         bool
	}{
		"own address":                     {"nas", rig.Address, rig.Address, "", true},
		"any name of an own address":      {"nas", "storage.example", rig.Address, "", true},
		"own name on Debian":              {"nas", "nas", "127.0.1.1", "", true},
		"own full name on Debian":         {"nas", "NAS.example.", "127.0.1.1", "", true},
		"own short name on Debian":        {"nas.example", "nas", "127.0.1.1", "", true},
		"own node":                        {"nas", "", "", "nas", true},
		"another node":                    {"backup", "", "", "nas", false},
		"backup host":                     {"backup", "nas", "192.0.2.99", "", false},
		"backup host with the same label": {"nas.offsite.example", "nas.example", "192.0.2.99", "", false},
		"backup host that lacks the name": {"nas", "nas", "unknown", "", false},
		"alias that any machine can have": {"backup", "storage", "127.0.1.1", "", false},
		"localhost on a single machine":   {"nas", "localhost", "127.0.0.1", "", true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, volume.NFS)
			h.names, h.resolved = []string{c.hostName, ""}, map[string]string{c.server: c.resolvesTo}
			h.request.Source.Server, h.request.Source.Node = c.server, c.node
			if !c.isAccepted {
				h.wantRefusal(importing.CheckImport, "may be a copy")
				h.request.IsHostChosen = true
			}
			h.do(importing.CheckImport)
		})
	}
}
