//go:build owners

package owners

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
	"github.com/tarn-csi/tarn/test/lab/controlplane"
)

const tarnDriver, oldDriver = install.DefaultDriver, "zfs.csi.openebs.io"

// site is a cluster with Tarn's router, a storage host, and the objects of zfs-localpv.
type site struct {
	cluster
	host *rig.Env
	// data has the text of each dataset.
	data *fakebackup.ZFS
	// moved has the names of the imported datasets as its keys.
	moved sync.Map
}

func newSite(t *testing.T) *site {
	s := &site{cluster: startCluster(t)}
	s.startHost(t)
	self, err := os.Executable()
	rig.Must(t, err)
	rig.Must(t, os.Symlink(self, s.Path("kubectl")))

	const class = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: %s}, provisioner: %s, allowVolumeExpansion: true}"
	const snapshotClass = "{apiVersion: snapshot.storage.k8s.io/v1, kind: VolumeSnapshotClass, metadata: {name: %s}, driver: %s, deletionPolicy: Delete}"
	s.kubectl(t, "create", "--filename="+controlplane.Program("crd"))
	s.create(t, `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: zfsvolumes.zfs.openebs.io},
  spec: {group: zfs.openebs.io, scope: Namespaced, names: {kind: ZFSVolume, plural: zfsvolumes}, versions: [{name: v1, served: true, storage: true,
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)
	s.kubectl(t, "wait", "--for=condition=Established", "crd", "--all")
	s.create(t, fmt.Sprintf(class, "old", oldDriver), fmt.Sprintf(class, "tarn", tarnDriver),
		fmt.Sprintf(snapshotClass, "old", oldDriver), fmt.Sprintf(snapshotClass, "tarn", tarnDriver), operatorRole(t),
		"{apiVersion: v1, kind: Namespace, metadata: {name: tarn}}",
		`{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: operator, labels: {app.kubernetes.io/name: tarn}},
  roleRef: {kind: ClusterRole, name: operator}, subjects: [{kind: User, name: operator}, {kind: ServiceAccount, name: tarn-router, namespace: tarn}]}`,
		`{apiVersion: v1, kind: Pod, metadata: {namespace: tarn, name: router, labels: {app.kubernetes.io/name: tarn, app.kubernetes.io/component: router}},
  spec: {containers: [{name: tarn, image: tarn}]}}`)
	s.kubectl(t, "patch", "--namespace=tarn", "pod/router", "--subresource=status", "--patch", `{"status": {"containerStatuses": [{"name": "tarn", "state": {"running": {}}}]}}`)
	return s
}

// right matches a phrase of the manual, such as "`get` and `list` on `pods` and `events`".
var right = regexp.MustCompile(listOf("get|list|create|patch|delete") + " on " + listOf("[a-z]+s(?:/[a-z]+)?"))

func listOf(words string) string { return fmt.Sprintf("(`(?:%s)`(?:(?:, | and )`(?:%[1]s)`)*)", words) }

// operatorRole returns a role with the rights that the manual lists, and no others.
func operatorRole(t *testing.T) string {
	page, err := os.ReadFile("../../docs/kubectl.md")
	rig.Must(t, err)
	rules := []string{"{apiGroups: [apps], verbs: [get], resources: [statefulsets]}"} // the only owners of pods here
	for _, phrase := range right.FindAllStringSubmatch(string(page), -1) {
		rules = append(rules, fmt.Sprintf("{apiGroups: ['*'], verbs: [%s], resources: [%s]}", phrase[1], phrase[2]))
	}
	list := strings.NewReplacer("`", "", " and ", ", ").Replace(strings.Join(rules, ", "))
	return "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: operator}, rules: [" + list + "]}"
}

func (s *site) startHost(t *testing.T) {
	machines := fakesite.New(t)
	machine := machines.NewHost("storage-1", "tank")
	s.host = rig.New(t, rig.Only(volume.NFS), func(c *controller.Config) { c.BackupTargets = []string{"offsite"} })
	repository, restores := fakebackup.NewRepository(), detached.New(t.Context())
	t.Cleanup(restores.Wait)
	s.data = fakebackup.NewZFS(s.host.Host)
	repository.ZFS = s.data
	backups := backup.New(backup.Config{
		Now: time.Now, Log: storage.Quiet(), Volumes: s.host.Service, Driver: rig.Driver, HostName: "storage-1", ZFS: s.data,
		Targets: []*target.Target{{Name: "offsite", Repository: repository, Installation: "production"}},
	})
	commands := api.Host{
		Volumes: s.host.Service, Backups: backups, Restores: restores, TakeOver: s.takeOver, MayReadSecrets: func(context.Context) bool { return true },
	}.ForRouters()
	machine.Calls.HandleCommands(t.Context(), commands)
	machine.Start(directory.Online)
	s.Write(t, "router.yaml", machines.RouterSettings())
}

// takeOver only remembers which driver has a dataset. Package mover has its own tests.
func (s *site) takeOver(_ context.Context, r importing.Request) (importing.Answer, error) {
	answer := importing.Answer{Dataset: "tank/" + r.Source.Name, GUID: "7", Handle: "tank/" + r.Source.VolumeName()}
	if _, isMoved := s.moved.Load(r.Source.Name); isMoved {
		answer.Dataset = rig.Parent + "/" + r.Source.VolumeName()
	}
	switch r.Step {
	case importing.Move:
		s.moved.Store(r.Source.Name, true)
	case importing.Return:
		s.moved.Delete(r.Source.Name)
	}
	return answer, nil
}
