//go:build nodeloss

package nodeloss

import (
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

var patiently = poll.Within(6 * time.Minute).Every(250 * time.Millisecond)

// claim creates a volume, and returns a PersistentVolume and a claim with the same name.
func (s *site) claim(name, mode string) string {
	request := rig.Sized(rig.OwnedBy(name, "default", name), 8*rig.MiB, 0)
	request.Name, request.Parameters["protocol"], request.Capabilities = name, volume.NFS, []volume.Capability{rig.Mounted(volume.MultiNodeMultiWriter)}
	return boundClaim(name, mode, fmt.Sprintf("csi: {driver: %s, volumeHandle: %s}", driver, s.host.MustCreate(request).ID))
}

func boundClaim(name, mode, source string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %[1]s}, spec: {capacity: {storage: 8Mi}, accessModes: [%[2]s], claimRef: {namespace: default, name: %[1]s}, %[3]s}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %[1]s}, spec: {storageClassName: "", volumeName: %[1]s, accessModes: [%[2]s], resources: {requests: {storage: 8Mi}}}}`, name, mode, source)
}

// app describes a pod that mounts a claim, and runs on the nodes of a group. The other fields are additions in YAML.
type app struct{ name, claim, group, metadata, spec, volumes, mounts string }

func (a app) template() string {
	return fmt.Sprintf(`metadata: {name: %s, labels: {app: %[1]s}, %s}, spec: {nodeSelector: {group: %s}, containers: [{name: main, image: none, volumeMounts: [{name: data, mountPath: /data}, %s]}],
  volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}, %s], %s}`, a.name, a.metadata, a.group, a.mounts, a.claim, a.volumes, a.spec)
}

// as returns the manifest of a workload, or of a pod.
func (a app) as(kind string) string {
	switch kind {
	case "Pod":
		return "{apiVersion: v1, kind: Pod, " + a.template() + "}"
	case "Job": // this policy waits for the end of the old pod
		return fmt.Sprintf("{apiVersion: batch/v1, kind: Job, metadata: {name: %s}, spec: {podReplacementPolicy: Failed, template: {%s}}}", a.name, a.template())
	}
	return fmt.Sprintf("{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {selector: {matchLabels: {app: %[2]s}}, template: {%s}}}", kind, a.name, a.template())
}

func ownedBy(kind string) string {
	return fmt.Sprintf("ownerReferences: [{apiVersion: example.com/v1, kind: %s, name: owner, uid: owner, controller: true}], ", kind)
}

// startPairs gives each name a StatefulSet on the node of that name, and a second node NAME-spare. It adds as many idle
// nodes, because Kubernetes holds its evictions back if half of a cluster is lost.
func (s *site) startPairs(t *testing.T, names ...string) {
	var objects []string
	for _, name := range names {
		s.addNode(t, name, name)
		objects = append(objects, s.claim(name, "ReadWriteOnce"), app{name: name, claim: name, group: name}.as("StatefulSet"))
	}
	s.apply(t, objects...)
	for _, name := range names {
		s.awaitRunning(t, name, name)
		s.addNode(t, name+"-spare", name)
		s.addNode(t, name+"-idle", "idle")
	}
}

func (s *site) awaitRunning(t *testing.T, claim, node string) {
	t.Helper()
	patiently.Until(t, "a pod of "+claim+" runs on "+node, func() bool { return len(s.running(claim, node)) > 0 })
}

func (s *site) await(t *testing.T, fact ...string) {
	t.Helper()
	patiently.Until(t, fmt.Sprint(fact), func() bool { return s.hasSeen(fact...) })
}

// awaitAge waits until a fact is as old as given. The tests use it only to watch that nothing happens.
func (s *site) awaitAge(t *testing.T, age time.Duration, fact ...string) {
	t.Helper()
	s.await(t, fact...)
	patiently.Until(t, "the time", func() bool { return time.Since(s.when(fact...)) >= age })
}
