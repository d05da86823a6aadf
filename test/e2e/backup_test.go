//go:build guest

package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// syncoidDir is where hack/guest-tests mounts the result of hack/vm/syncoid.
const syncoidDir = "/mnt/syncoid"

// backupPage runs the commands of docs/zfs-backups.md on the shared pool and a second pool.
type backupPage struct {
	t   *testing.T
	doc markdown.Doc
	// volumes holds the volumes of the test by name, and data holds what each must contain.
	volumes map[string]*testVolume
	data    map[string]string
}

func newBackupPage(t *testing.T) *backupPage {
	root := must[string](t, "the repository")(realdaemon.Root())
	text := must[[]byte](t, "the manual")(os.ReadFile(filepath.Join(root, "docs/zfs-backups.md")))
	b := &backupPage{t: t, doc: markdown.Parse(string(text)), volumes: map[string]*testVolume{}, data: map[string]string{}}
	_, long := startPlugins(t)
	long.Set(fakekms.Behavior{Annotations: map[string][]byte{"example.com": make([]byte, 10<<10)}})
	image := filepath.Join(t.TempDir(), "backup.img")
	realhost.Sh(t, "truncate", "-s", "512M", image)
	realhost.Sh(t, "zpool", "create", "-o", "cachefile=none", "-m", "none", "backup", image)
	t.Cleanup(func() {
		realhost.Sh(t, "zpool", "destroy", "backup")
		b.loseAll()
	})
	b.run(b.commands("prepare", 0))
	return b
}

// commands returns the n-th block of commands below a heading.
func (b *backupPage) commands(heading string, n int) string {
	b.t.Helper()
	blocks := slices.DeleteFunc(b.doc.Section(heading), func(block markdown.Block) bool { return block.Language != "console" })
	if n >= len(blocks) {
		b.t.Fatalf("the page has no block %d below the heading %s", n, heading)
	}
	return blocks[n].Text
}

var tarnLine = regexp.MustCompile(`^tarn ([^>]*)`)

// run runs commands of the page after replacing the given pairs of words, and returns the output
// of the last command.
func (b *backupPage) run(commands string, pairs ...string) (out string) {
	b.t.Helper()
	commands = strings.NewReplacer(pairs...).Replace(commands)
	for line := range strings.Lines(strings.ReplaceAll(commands, "tank/", host.Pool.Name+"/")) {
		line = strings.TrimSpace(line)
		if args := tarnLine.FindStringSubmatch(line); args != nil {
			out = tarn(b.t, strings.Fields(args[1])...)
			continue
		}
		shell := exec.CommandContext(deadline(b.t), "bash", "-e", "-o", "pipefail")
		shell.Stdin, shell.Env = strings.NewReader(line), append(os.Environ(), "PATH="+os.Getenv("PATH")+":"+syncoidDir)
		raw, err := shell.CombinedOutput()
		if out = string(raw); err != nil || strings.Contains(out, "cannot ") {
			b.t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	return out
}

// add creates a volume for the claim shop/NAME, and writes to it. The volume stays published.
func (b *backupPage) add(name string, k kind, source string, pairs ...string) {
	b.t.Helper()
	class := map[string]string{"csi.storage.k8s.io/pvc/name": name, "csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pv/name": name}
	for i := 0; i < len(pairs); i += 2 {
		class[pairs[i]] = pairs[i+1]
	}
	var from *csi.VolumeContentSource
	if source != "" {
		from = fromVolume(b.volumes[source].id)
	}
	b.volumes[name] = createV1(b.t, k, name, k.sizeBytes, from, class)
	b.volumes[name].publish()
	b.write(name)
}

// addFamily creates an encrypted volume with a long key record, and a linked clone.
func (b *backupPage) addFamily(k kind, origin, clone string) {
	b.add(origin, k.withKey(), "", "kms", "b")
	b.add(clone, k, origin)
}

// addEveryKind creates the family "origin" and "clone". A long run adds all other kinds of volumes.
func (b *backupPage) addEveryKind() {
	b.addFamily(kinds[0], "origin", "clone")
	if testing.Short() {
		return
	}
	b.add("disk", kinds[3], "")
	b.add("disk-copy", kinds[3].withKey(), "disk", "cloneMode", "full", "relock", "onUnpublish")
	b.add("disk-copy-clone", kinds[3], "disk-copy")
	b.add("disk-clone", kinds[3], "disk", "thin", "false")
	b.add("files", kinds[0], "", "thin", "false")
	b.add("files-clone", kinds[0], "files")
	b.add("files-copy", kinds[0].withKey(), "files", "cloneMode", "full")
}

func (b *backupPage) names() []string { return slices.Sorted(maps.Keys(b.volumes)) }

func (b *backupPage) write(name string) {
	b.t.Helper()
	b.data[name] += name + "."
	if err := writeVolume(b.volumes[name].id, b.data[name]); err != nil {
		b.t.Fatal(err)
	}
}

// deleteOriginAndRekey deletes an origin, and then changes the key and the data of its clone.
func (b *backupPage) deleteOriginAndRekey(origin, clone string) {
	b.t.Helper()
	b.volumes[origin].unpublish()
	b.volumes[origin].remove()
	tarn(b.t, "keys", "rekey", b.volumes[clone].id)
	b.write(clone)
}

// whileLost destroys the parent dataset and the restored copies, and calls restore before it
// starts the daemon again.
func (b *backupPage) whileLost(restore func()) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*rpcTimeout)
	defer cancel()
	for _, l := range b.volumes {
		if _, err := controllerV1().ControllerUnpublishVolume(ctx, &csi.ControllerUnpublishVolumeRequest{VolumeId: l.id}); status.Code(err) != codes.NotFound && err != nil {
			b.t.Error(err)
		}
	}
	if err := host.Daemon.Stop(ctx); err != nil {
		b.t.Fatal(err)
	}
	realhost.Unmounting(b.t, "zfs", "destroy", "-R", host.Pool.Parent())
	restore()
	if err := host.Daemon.Start(ctx); err != nil {
		b.t.Fatal(err)
	}
}

func (b *backupPage) loseVolumes() {
	b.whileLost(func() { realhost.Sh(b.t, "zfs", "create", host.Pool.Parent()) })
}

func (b *backupPage) loseAll() {
	b.whileLost(func() {
		if restored := host.Pool.Name + "/restored"; realhost.Run("zfs", "list", restored) == nil {
			realhost.Unmounting(b.t, "zfs", "destroy", "-R", restored)
		}
		realhost.Sh(b.t, "zfs", "create", host.Pool.Parent())
	})
}

// adopt runs the page's adoption, and checks the PersistentVolume and the data.
func (b *backupPage) adopt(name string, pairs ...string) {
	b.t.Helper()
	manifest := b.run(b.commands("restore-a-volume", 2), append(pairs, "pvc-1", name)...)
	b.wantClaim(manifest, name)
	b.wantData(name)
}

func (b *backupPage) wantClaim(manifest, name string) {
	b.t.Helper()
	l := b.volumes[name]
	mode := map[bool]string{false: "Filesystem", true: "Block"}[l.kind.block]
	want := fmt.Sprintf(`name: %s .* volumeMode: %s .* storageClassName: tarn-nfs .* namespace: shop name: %s .* volumeHandle: %s `, path.Base(l.id), mode, name, l.id)
	if !regexp.MustCompile(want).MatchString(strings.Join(strings.Fields(manifest), " ")) {
		b.t.Errorf("the manifest does not match %s:\n%s", want, manifest)
	}
}

func (b *backupPage) wantData(name string) {
	b.t.Helper()
	l := b.volumes[name]
	l.publish()
	if got, err := readVolume(l.id); got != b.data[name] {
		b.t.Errorf("%s holds %q, want %q: %v", name, got, b.data[name], err)
	}
	if err := writeVolume(l.id, b.data[name]); err != nil {
		b.t.Errorf("%s is not writable: %v", name, err)
	}
}

func TestBackupWithSyncoid(t *testing.T) {
	b := newBackupPage(t)
	b.addEveryKind()
	backUp, names := b.commands("back-up-with-syncoid", 0), []string{"clone"}
	if !testing.Short() {
		b.run(backUp)
		names = b.names()
	}
	b.deleteOriginAndRekey("origin", "clone")
	b.run(backUp)
	b.loseVolumes()
	for _, name := range names {
		b.run(b.commands("restore-a-volume", 0), "pvc-1", name)
		b.adopt(name)
	}
	if !testing.Short() {
		b.run(backUp, "--recursive", "--recursive --skip-parent") // the restored volumes continue their backups
		b.restoreAll(0)
	}
}

// The replicas are restored beside their published originals, some directly below the parent.
func TestBackupWithZFSSend(t *testing.T) {
	b := newBackupPage(t)
	if testing.Short() {
		b.add("disk", kinds[3], "")
	} else {
		b.addEveryKind()
	}
	names := slices.DeleteFunc(b.names(), func(name string) bool { return name == "origin" })
	for _, name := range names {
		b.run(b.commands("one-volume", 0), "pvc-1", name)
	}
	if !testing.Short() {
		b.deleteOriginAndRekey("origin", "clone")
	}
	for i, name := range names {
		b.write(name)
		b.run(b.commands("one-volume", 1), "pvc-1", name)
		at := []string{"tank/csi/replica-", "tank/restored/"}[i%2] + name
		b.run(b.commands("restore-a-volume", 1), "tank/restored/pvc-1", at, "pvc-1", name)
		original, restored := b.volumes[name], name+"-restored"
		b.volumes["original "+name], b.volumes[name] = original, newTestVolume(t, original.kind, restored, "p/"+restored, original.attrs)
		b.adopt(name, "tank/restored/pvc-1", at+" --name "+restored)
	}
	for id, e := range inventory(t) {
		if e.Export != "open" || len(e.Conditions) > 0 {
			t.Errorf("%s: %+v", id, e)
		}
	}
	tarn(t, "keys", "verify")
}

// restoreAll restores the parent with the n-th command of the page.
func (b *backupPage) restoreAll(n int) {
	b.t.Helper()
	b.whileLost(func() { b.run(b.commands("restore-all-volumes", n)) })
	b.run(b.commands("restore-all-volumes", 2))
	volumes := inventory(b.t)
	for name, l := range b.volumes {
		if e := volumes[l.id]; e.Owner.String() != "shop/"+name || len(e.PublishedTo) > 0 {
			b.t.Errorf("%s: %+v", name, e)
		}
		b.wantData(name)
	}
}

// The replicas are clones of each other, below a replica of the parent in the same ZFS pool.
func TestBackupOfClonesThatShareAKey(t *testing.T) {
	b := newBackupPage(t)
	b.addFamily(kinds[0], "origin", "clone")
	order := []string{"clone", "origin"}
	first := strings.ReplaceAll(b.commands("all-volumes", 0), "backup/tarn/csi", "tank/restored")
	second := strings.NewReplacer("@backup-1", "@all-1", "backup/tarn/csi", "tank/restored", "pvc-1", "clone").Replace(b.commands("one-volume", 1))
	if !testing.Short() {
		b.addFamily(kinds[3], "disk", "disk-clone")
		order = append(order, "disk", "disk-clone")
		first = strings.NewReplacer("--no-clone-handling ", "", "backup/tarn/csi", "tank/restored").Replace(b.commands("back-up-with-syncoid", 0))
		second = first
	}
	b.run(first)
	b.deleteOriginAndRekey("origin", "clone")
	if !testing.Short() {
		b.deleteOriginAndRekey("disk", "disk-clone")
	}
	b.run(second)
	b.loseVolumes()
	for _, name := range order {
		b.adopt(name)
	}
	tarn(t, "keys", "verify")
	if left := realhost.Sh(t, "zfs", "list", "-Hro", "name", "-t", "all", host.Pool.Name); regexp.MustCompile(`restored/[^.]|@\.move`).MatchString(left) {
		t.Errorf("the adoption left datasets behind:\n%s", left)
	}
}

// An administrator takes the data of an encrypted volume out of Tarn, and deletes the volume.
func TestPromotedCloneOutlivesItsVolume(t *testing.T) {
	startPlugins(t)
	l := create(t, kinds[0].withKey(), "promoted")
	mine := host.Pool.Name + "/promoted"
	if err := writeVolume(l.id, "orders"); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "zfs", "snapshot", l.datasetName()+"@mine")
	realhost.Sh(t, "zfs", "clone", "-o", "canmount=noauto", l.datasetName()+"@mine", mine)
	realhost.Sh(t, "zfs", "promote", mine)
	l.remove()
	if out, err := realhost.Output("zfs", "load-key", "-a"); err == nil {
		t.Errorf("zfs load-key -a has loaded a wrapped key: %s", out)
	}
	tarn(t, "adopt", mine, "--protocol", "nfs")
	l.publish()
	if got, err := readVolume(l.id); got != "orders" {
		t.Errorf("got %q, %v", got, err)
	}
	l.unpublish()
	realhost.Sh(t, "zfs", "destroy", l.datasetName()+"@mine")
	l.remove()
}
