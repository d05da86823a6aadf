//go:build guest && long

package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

func TestManual(t *testing.T) {
	s := newStore(t)
	check(t, os.RemoveAll(s.dir), os.Mkdir(s.dir, 0o700))
	h := newHost(t, s.serveS3())
	h.refuses("backup list", "tarn backup init")
	setup := h.commands("backups.md", "start-the-backups")
	h.wantText(h.follow(setup[0]), "password")
	h.backup("list", 0)
	s.reset()
	s.reload()

	class := []string{"snapshots=hourly=24,daily=7", "backups=none"}
	files, disk := h.create("data", "nfs", 8*mib, class...), h.create("db", "block", 2*mib, class...)
	const report = "/reports/may.pdf"
	check(t, os.Mkdir(files.path()+"/reports", 0o750), writeAt(files.path()+report, 0, random(100)))
	tree, image := files.change(), disk.change()
	h.wantText(h.follow(setup...), "shop/data", "shop/db", "complete")
	first := time.Now()

	h.follow(h.commands("restore.md", "fetch-files-without-the-plugin")...)
	h.wantContent(h.pool.Dir+"/restored"+report, h.content(files.path()+report))
	h.wantText(h.follow(h.commands("restore.md", "restore-beside-the-original")...), "name: data-restored")
	again := files.from(h.backup("restore shop/data --as data-restored", 1)[0])
	h.wantContent(again.path(), tree)

	latest := files.change()
	h.backup("run shop/data", 1)
	h.wantContent(files.from(h.backup("restore shop/data --as earlier --at "+first.Format(time.RFC3339), 1)[0]).path(), tree)
	h.wantContent(files.path(), latest)
	files.remove()
	h.follow(h.commands("backups.md", "schedule-and-retention")...)
	h.refuses("backup restore shop/data", "no backup")
	disk.wantBackup(image)
}

// Nobody runs a command for the first backup.
func TestScheduleAndRetention(t *testing.T) {
	h := newHost(t, newStore(t).serveS3())
	h.daemon.Args = append(h.daemon.Args, "--reconcile-interval", "20s")
	h.restart()
	busy, idle := h.create("data", "nfs", 8*mib, "backups=last=2,yearly=1"), h.create("db", "block", 2*mib, "backups=last=2,yearly=1")
	patiently.Until(t, "the first backup", func() bool { return busy.property("tarn:backup") != "-" })
	tree, image := "", idle.change()
	for range 3 {
		tree = busy.change()
		h.backup("run", 2)
	}
	h.backup("forget --expired --yes", 0) // prunes
	h.backup("verify", 4)
	busy.wantBackup(tree)
	idle.wantBackup(image)
}

func TestMistakes(t *testing.T) {
	h := newHost(t, newStore(t).serveS3(), "old")
	claims, contents := h.pair("encryption=on")
	files, disk, to := claims[0], claims[1], " --to "+h.pool.Dir+"/out"
	for command, want := range map[string]string{
		"run shop/dta":                                        "tarn volumes",
		"run --target ofsite":                                 "offsite",
		"restore shop/data":                                   "never overwrites",
		"restore shop/dta":                                    "no backup",
		"restore shop/data --as My_Copy":                      "--as",
		"restore shop/data --as copy --at 2001-01-01":         "that time",
		"restore shop/data --as copy --to-pool q":             "no pool",
		"restore --all --as copy":                             "2 claims",
		"restore shop/data --path file" + to:                  "--plaintext",
		"restore shop/data --plaintext --path fil" + to:       "not in the backup",
		"restore shop/data --plaintext --path file --to /tmp": "new directory",
		"restore shop/db --path file" + to:                    "disk",
		"forget shop/data":                                    "--yes",
		"verify --subset half":                                "subset",
	} {
		h.refuses("backup "+command, want)
	}

	h.sh("zfs", "destroy", disk.dataset()+"#tarn-backup")
	if h.backup("run shop/db", 1)[0].Unchanged {
		t.Error("a volume without its bookmark was not read")
	}
	h.target.reset() // somebody has emptied the bucket
	h.target.reload()
	h.backup("run", 2)
	h.wantClean()

	h.destroy()
	h = newHost(t, h.target)
	h.refuses("backup restore --all", "--plaintext")
	h.backup("restore --all --plaintext", 2)
	h.wantContent(files.on(h).path(), contents[0])
	h.wantContent(disk.on(h).path(), contents[1])
	changed := files.on(h).change()
	h.backup("run", 2)
	// The copy was written on the host, so it rivals its original until a pod uses it.
	h.refuses("backup restore --all --plaintext", "several volumes have backups as shop/data")
	files.on(h).publish()
	h.backup("run", 2)
	h.backup("restore --all --plaintext", 2)
	h.wantContent(files.on(h).path(), changed)
}

// packs returns the files with the data of volumes.
func (s *target) packs() (large []string) {
	all, err := filepath.Glob(s.dir + "/data/*/*")
	check(s.t, err)
	for _, pack := range all {
		if info, err := os.Stat(pack); !errors.Is(err, os.ErrNotExist) && info.Size() >= changeBytes {
			large = append(large, pack)
		}
	}
	return large
}

// The idle filesystem can heal its backup. The disk no longer has the lost data.
func TestDamage(t *testing.T) {
	h := newHost(t, newStore(t).serveS3())
	claims, contents := h.pair()
	packs := h.target.packs()
	check(t, writeAt(packs[0], 1000, random(16)), os.Remove(packs[1]))
	h.target.reload()
	contents[1] = claims[1].change()
	for _, c := range claims {
		h.refuses("backup restore --as damaged/ shop/"+c.name, "tarn backup verify")
	}
	h.wantClean()
	for _, line := range h.commands("backups.md", "verify-and-repair") {
		if line == "tarn backup verify\n" {
			h.refuses("backup verify", "lost data")
		} else {
			h.follow(line)
		}
	}
	h.tarn("backup verify")
	for i, c := range claims {
		c.wantBackup(contents[i])
	}
}

func TestAppendOnly(t *testing.T) {
	s := newStore(t).serve("rest", "restic", "--append-only", "--cache-objects=false")
	h := newHost(t, s)
	files := h.create("data", "nfs", 8*mib, "backups=yearly=1")
	files.change()
	h.backup("run", 1)
	files.change()
	h.wantText(h.tarn("backup run --json"), "appendOnly") // the setting is still missing

	s.settings = "appendOnly: true"
	s.configure(h.pool.Dir)
	h.restart()
	tree := files.change()
	h.backup("run", 1)
	h.refuses("backup forget shop/data --yes", "append-only")
	if kept := h.rows("verify"); len(kept) < 3 {
		t.Errorf("only %d backups are left", len(kept))
	}

	dir, direct := t.TempDir(), &target{t: t, dir: s.dir}
	other := &host{T: t, daemon: &realdaemon.Daemon{Dir: dir, Args: []string{"--mode", "node", "--config", direct.configure(dir)}}}
	other.follow(h.commands("backups.md", "protect-backups-from-the-storage-host")...)
	h.backup("list", 1)
	if packs := s.packs(); len(packs) != 1 {
		t.Errorf("the prune has left %q", packs)
	}
	files.wantBackup(tree)
}
