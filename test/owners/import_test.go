//go:build owners

package owners

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"uuid"
)

func oldName() string { return "pvc-" + uuid.New().String() }

// newOldApp deploys claims, and gives them volumes of zfs-localpv.
func (s *site) newOldApp(t *testing.T, tool string, claims map[string]*claim) *app {
	a := s.newApp(t, tool, claims)
	a.deploy()
	if claims[templatedClaim] != nil {
		a.kubectl(t, "scale", "--namespace="+a.namespace, "statefulset/db", "--replicas=1")
		a.await(t, a.namespace, "pod/db-0", "{.status.phase}", "Pending")
		a.kubectl(t, "scale", "--namespace="+a.namespace, "statefulset/db", "--replicas=0")
		a.await(t, a.namespace, "pods", "{.items}", "[]")
	}
	for name, c := range claims {
		pv := c.volumeName
		if pv == "" {
			pv = oldName()
		}
		a.create(t, "{apiVersion: zfs.openebs.io/v1, kind: ZFSVolume, metadata: {namespace: default, name: "+pv+`}, spec: {poolName: tank, volumeType: DATASET, capacity: "1073741824"}}`)
		a.provide(name, pv, fmt.Sprintf("{driver: %s, volumeHandle: %s, volumeAttributes: {openebs.io/poolname: tank}}", oldDriver, pv))
	}
	return a
}

func plainClaim() map[string]*claim { return map[string]*claim{"data": {class: "old"}} }

var editLine = regexp.MustCompile(`(?m)^\S+/(\S+): edit: (.*)$`)

// edit does what a plan prints, and nothing else.
func (a *app) edit(plan string) {
	a.t.Helper()
	for _, m := range editLine.FindAllStringSubmatch(plan, -1) {
		c, text := a.claims[m[1]], m[2]
		switch lastWord := text[strings.LastIndex(text, " ")+1:]; {
		case strings.HasPrefix(text, "set storageClassName"):
			if c.class = strings.TrimSuffix(strings.Fields(text)[3], ","); c.volumeName != "" {
				c.volumeName = lastWord
			}
		case strings.HasPrefix(text, "remove any dataSource"):
			c.fields = ""
		case strings.Contains(text, "volumeClaimTemplates"):
			a.kubectl(a.t, strings.Fields(strings.Split(text, "`")[1])[1:]...)
		case strings.Contains(text, "VolumeSnapshotClass") && lastWord == c.class:
		default:
			a.t.Errorf("claim %s does not need this edit: %s", m[1], text)
		}
	}
}

// expand completes the expansions, as external-resizer and a kubelet would.
func (a *app) expand() {
	for _, name := range a.names() {
		size, pv, _ := strings.Cut(a.field(name, "{.spec.resources.requests.storage} {.spec.volumeName}"), " ")
		capacity := `{"capacity": {"storage": "` + size + `"}}`
		a.kubectl(a.t, "patch", "pv", pv, "--patch", `{"spec": `+capacity+"}")
		a.kubectl(a.t, "patch", "--namespace="+a.namespace, "pvc", name, "--subresource=status", "--field-manager=kubelet", "--patch", `{"status": `+capacity+"}")
	}
}

// move runs an import or an undo with the edits of its dry run, and deploys again.
func (a *app) move(line string) {
	a.t.Helper()
	plan := a.plugin(line + " --dry-run")
	a.plugin(line)
	a.edit(plan)
	a.deploysAsBefore()
	a.expand()
}

const (
	importLine    = "import --storage-class tarn"
	volSyncSource = "dataSourceRef: {apiGroup: volsync.backube, kind: ReplicationDestination, name: synced }, "
)

func importAndUndo(t *testing.T, s *site, tool string) {
	a := s.newOldApp(t, tool, map[string]*claim{
		"plain":        {class: "old"},
		"pinned":       {class: "old"},
		"synced":       {class: "old", fields: volSyncSource},
		"static":       {class: "old", volumeName: oldName(), fields: "selector: {matchLabels: {app: db } }, "},
		templatedClaim: {class: "old"},
	})
	a.claims["pinned"].volumeName = a.field("pinned", "{.spec.volumeName}")
	a.deploy()
	a.move(importLine)
	a.move("import --undo")
}

// The last change of an import returns the claim's fields to their managers.
func interruptImport(t *testing.T, s *site, tool string) {
	a := s.newOldApp(t, tool, plainClaim())
	a.wantRefusal(importLine, "is incomplete", failingCall+"=patch persistentvolumeclaims")
	a.move(importLine)
	pv := "pvc-" + strings.TrimPrefix(a.field("data", "{.spec.volumeName}"), "tarn-")
	a.plugin("import --finish")
	if left := a.kubectl(t, "get", "--ignore-not-found", "pv/"+pv, "zfsvolume/"+pv); left != "" {
		t.Errorf("the old driver still has:\n%s", left)
	}
	a.deploysAsBefore()
}

func undoWithoutEdits(t *testing.T, s *site, tool string) {
	a := s.newOldApp(t, tool, plainClaim())
	a.plugin(importLine)
	a.plugin("import --undo")
	a.deploysAsBefore()
}

// The user undoes an import, but leaves Tarn's class in git.
func forceAfterUndo(t *testing.T, s *site) {
	a := s.newOldApp(t, "flux-force", plainClaim())
	pv := "pv/" + a.field("data", "{.spec.volumeName}")
	a.move(importLine)
	a.plugin("import --undo")
	a.deploy()
	a.await(t, "", pv, "{.status.phase} {.spec.persistentVolumeReclaimPolicy}", "Released Retain")
}

func importWithQuota(t *testing.T, s *site) {
	a := s.newOldApp(t, "kubectl", plainClaim())
	setQuota := func(name, size string) {
		a.create(t, fmt.Sprintf("{apiVersion: v1, kind: ResourceQuota, metadata: {namespace: %s, name: %s}, spec: {hard: {requests.storage: %s}}}", a.namespace, name, size))
		a.await(t, a.namespace, "quota/"+name, `{.status.used.requests\.storage}`, "1Gi")
	}
	setQuota("full", "1Gi")
	setQuota("lowered", "500Mi")
	before := a.identities()
	a.wantRefusal(importLine, "the ResourceQuota lowered would refuse")
	if after := a.identities(); after != before {
		t.Fatalf("the claim has changed:\n%s", after)
	}
	a.kubectl(t, "delete", "--namespace="+a.namespace, "quota/lowered")
	a.plugin(importLine)
}
