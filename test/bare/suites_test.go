//go:build guest && long

package bare

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	sanityv1 "github.com/tarn-csi/tarn/test/sanity/v1"
)

// The suites also request half of each size, and xfs needs at least 300 MiB.
var kinds = []kind{
	nfs,
	{name: "ext4", protocol: "iscsi", fsType: "ext4", sizeBytes: 64 << 20},
	{name: "block", protocol: "iscsi", block: true, sizeBytes: 64 << 20},
	{name: "xfs", protocol: "iscsi", fsType: "xfs", sizeBytes: 640 << 20},
}

// The checks of the csi.v0 suite that involve a node pass for every kind of volume.
func TestConformanceV0(t *testing.T) {
	c := newCluster(t)
	node := c.startNode(t, "talos")
	for _, k := range kinds {
		c.conform(t, node, k, "^(stage|node-publish|multi|lifecycle|cleanup)/")
	}
}

// csi-sanity passes in full for NFS. The other kinds run its specs for the node.
func TestSanityV1(t *testing.T) {
	c := newCluster(t)
	node := c.startNode(t, "talos")
	var list []sanityv1.Kind
	for _, k := range kinds {
		kind := sanityv1.Kind{
			Name: k.name, Address: node.Endpoint(), ControllerAddress: c.controller.Endpoint(), Dir: c.share,
			Parameters: k.parameters(), Mutable: map[string]string{"zfs.compression": "lz4"},
			Block: k.block, SizeBytes: k.sizeBytes, ExpandedBytes: 2 * k.sizeBytes, Skips: sanityv1.NeverRun,
		}
		if k != nfs {
			kind.Only, kind.Why = "Node Service", "the other specs do not depend on the node's programs"
		}
		list = append(list, kind)
	}
	sanityv1.Run(t, list...)
}

func TestCheckPasses(t *testing.T) {
	c := newCluster(t)
	wantCheckToPass(t, c.startNode(t, "talos"))
	wantCheckToPass(t, c.startNode(t, "empty", "--protocols", "nfs"))
}

// runCheck returns the JSON of `tarn check` in the root of a daemon. No check may fail.
func runCheck(t *testing.T, d *realdaemon.Daemon, flags ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), d.Binary, slices.Concat([]string{"check", "--json"}, flags, d.Args)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), d.Env...), os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("tarn check: %v\n%s", err, out)
	}
	return out
}

func wantCheckToPass(t *testing.T, node *realdaemon.Daemon) {
	t.Helper()
	out := runCheck(t, node, "--address", realdaemon.Address)
	var findings []check.Finding
	must(t, json.Unmarshal(out, &findings))
	for _, name := range []string{"tool mount", "tool umount", "tool mount.nfs"} {
		if !slices.ContainsFunc(findings, func(f check.Finding) bool { return f.Name == name && strings.HasPrefix(f.Found, "not installed") }) {
			t.Errorf("the node has the %s:\n%s", name, out)
		}
	}
}
