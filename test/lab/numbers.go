//go:build vm

package lab

import (
	"fmt"
	"strings"
)

// UseMore starts writers on a new NFS volume and a new disk. Their publications must have numbers, or must lack them.
func (m *Workload) UseMore(suffix string, wantNumbers bool) {
	m.T.Helper()
	m.Undisturbed()
	for _, kind := range []string{"nfs", "ext4"} {
		v := m.Use(m.Storage, "tank", kind+"-"+suffix, kind)
		if hasNumber(v.Info) != wantNumbers {
			m.T.Fatalf("%s has the publish context %s, want a number: %t", v.Name, v.Info, wantNumbers)
		}
		m.Volumes = append(m.Volumes, v)
	}
	m.Identity = m.MountsAndDisks()
}

func hasNumber(publishContext string) bool { return strings.Contains(publishContext, `"publication"`) }

// RepeatCalls repeats the calls of Kubernetes for each volume. No publication may gain or lose its number, and no mount may change.
func (m *Workload) RepeatCalls() {
	m.T.Helper()
	for _, v := range m.Volumes {
		info := Field(m.T, m.Storage.Call("csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
			`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, m.NodeID, v.Capability)), "publish_context")
		if Field(m.T, info, "publication") != Field(m.T, v.Info, "publication") {
			m.T.Fatalf("the publish context of %s has changed from %s to %s", v.Name, v.Info, info)
		}
		m.Mount(v)
	}
	m.Undisturbed()
}

// AwaitGap waits until the active host's status reports that it cannot number publications, or no longer does.
func (c *Cluster) AwaitGap(want bool) {
	c.T.Helper()
	c.Soon(c.Storage, fmt.Sprintf(`status=$(bin/tarn status -o json || true); echo "$status"; [[ $status = {* ]]
if [[ $status = *"has not answered with version"* ]]; then %t; else %t; fi`, want, !want))
}
