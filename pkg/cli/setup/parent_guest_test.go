//go:build guest

package setup

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

var pool = realhost.Pool{Name: "tarn-setup", Bytes: 256 << 20, Mountpoint: "mnt", Options: []string{"-O", "volmode=none"}}

func TestMain(m *testing.M) { os.Exit(pool.Run(m, realhost.Nothing, realhost.Nothing)) }

// zfsDo runs one zfs command for each line. In a line, "P" stands for the pool.
func zfsDo(t *testing.T, lines ...string) {
	t.Helper()
	for _, line := range lines {
		realhost.Sh(t, "zfs", strings.Fields(strings.ReplaceAll(line, "P/", pool.Name+"/"))...)
	}
}

// touch creates a small file below the pool's mount point.
func touch(t *testing.T, name string) string {
	t.Helper()
	file := filepath.Join(pool.Dir(), name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestGuestOnlyAnEmptyOrMarkedDatasetBecomesAParent(t *testing.T) {
	zfsDo(t, "create -o snapdir=visible P/empty", "snapshot P/empty@hourly", "create P/files", "create P/unmounted", "create P/past",
		"create -p -u P/tree/home", "create -o canmount=off P/off", "create -s -V 1M P/zvol",
		"create -o tarn:driver=ours P/marked", "create -u -o tarn:driver=other P/taken",
		"create P/restored", "create -o tarn:name=a P/restored/a", "create -o mountpoint=none P/restored/.tombstones",
		"create -u -o encryption=on -o keyformat=raw -o keylocation=file://"+touch(t, "key")+" P/locked", "unload-key P/locked")
	for _, driver := range []string{"ours", "other"} {
		realhost.Sh(t, "zfs", "create", "-u", "-o", "tarn:driver=standby of "+driver, pool.Name+"/copy-"+driver)
	}
	for _, name := range []string{"files/.hidden", "unmounted/a", "marked/a", "directory/a"} {
		touch(t, name)
	}
	deleted := touch(t, "past/a")
	zfsDo(t, "snapshot P/past@before")
	if err := os.Remove(deleted); err != nil {
		t.Fatal(err)
	}
	zfsDo(t, "unmount P/unmounted")
	realhost.Sh(t, "zpool", "sync", pool.Name)

	log := quiet.Logger()
	runner := run.New(log)
	client, err := zfs.New(runner, stepTimeout)
	if err != nil {
		t.Fatal(err)
	}
	s := &setup{execute: runner.Run}
	s.examine = parents{client, s.output}.examine
	for name, want := range map[string]struct{ reason, offer string }{
		"empty": {}, "off": {}, "marked": {}, "copy-ours": {}, "restored": {}, "new": {}, "new/deep": {},
		"files":         {".hidden", "files/csi"},
		"unmounted":     {"contains files", "unmounted/csi"},
		"past":          {"snapshots", "past/csi"},
		"tree":          {"tree/home", "tree/csi"},
		"locked":        {"is locked", "locked/csi"},
		"zvol":          {"is a zvol", "csi"},
		"taken":         {`"other"`, "csi"},
		"copy-other":    {"standby of other", "csi"},
		"restored/a":    {"is a volume", ""},
		"directory":     {"would hide", "csi"},
		"directory/csi": {"would hide", "csi"},
	} {
		o, err := s.examine(t.Context(), pool.Name+"/"+name, "ours")
		if err != nil || !strings.Contains(o.reason, want.reason) || (o.reason == "") != (want.reason == "") {
			t.Errorf("%s: %+v, %v; want %q", name, o, err, want.reason)
		}
		if offer, err := s.alternative(t.Context(), o, "ours"); err != nil || strings.TrimPrefix(offer, pool.Name+"/") != want.offer {
			t.Errorf("%s: the offer is %q, %v; want %q", name, offer, err, want.offer)
		}
	}
}

// The test follows the advice that the package prints at its removal. The manual has the same
// commands.
func TestGuestRemovalAdviceKeepsForeignData(t *testing.T) {
	const parent = "P/shared"
	zfsDo(t, "create -o tarn:driver=ours "+parent, "create "+parent+"/photos", "snapshot -r "+parent+"@mine",
		"create -u -o tarn:name=a "+parent+"/a", "snapshot -o tarn:name=s "+parent+"/a@s", "clone -o canmount=off -o tarn:name=b "+parent+"/a@s "+parent+"/b",
		"create -p -s -V 1M -o tarn:name=c "+parent+"/.tombstones/c")
	files := []string{touch(t, "shared/letter"), touch(t, "shared/photos/cat")}

	manual := strings.ReplaceAll(read(t, "../../../docs/install.md"), "tank/csi", "PARENT")
	commands := regexp.MustCompile(`zfs .*(PARENT|VOLUME).*`).FindAllString(realhost.Sh(t, "../../../deploy/package/postremove", "remove"), -1)
	name := strings.Replace(parent, "P", pool.Name, 1)
	var volumes []string
	for range 2 { // the origin of the clone needs a second round
		for _, command := range commands {
			if !strings.Contains(manual, "`"+command+"`") {
				t.Errorf("the manual lacks %q", command)
			}
			if !strings.Contains(command, "VOLUME") {
				volumes = strings.Fields(realhost.Sh(t, "zfs", strings.Fields(strings.ReplaceAll(command, "PARENT", name))[1:]...))
				continue
			}
			for _, v := range volumes {
				if err := realhost.Run("zfs", strings.Fields(strings.ReplaceAll(command, "VOLUME", v))[1:]...); err != nil {
					t.Log(err) // the volume has a clone, or no snapshot
				}
			}
		}
	}
	left := strings.Fields(strings.ReplaceAll(realhost.Sh(t, "zfs", "list", "-H", "-r", "-t", "all", "-o", "name", name), name, "."))
	if slices.Sort(left); strings.Join(left, " ") != ". ./.tombstones ./photos ./photos@mine .@mine" {
		t.Errorf("these datasets are left: %q", left)
	}
	for _, file := range files {
		read(t, file)
	}
}
