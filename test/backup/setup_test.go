//go:build guest && long

package backup

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// setSecret replaces the file of secrets with the directory that `kubectl --from-env-file` makes of its lines.
func (h *host) setSecret(typedPassword string) {
	dir := h.pool.Dir + "/offsite.env"
	check(h, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	for line := range strings.Lines(strings.Replace(secrets, password, typedPassword, 1)) {
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		check(h, os.WriteFile(dir+"/"+name, []byte(value), 0o600))
	}
}

// checkTarget returns the line of `tarn check`, whose exit status also depends on the guest's other services.
func (h *host) checkTarget() string {
	out, err := h.try("check")
	_, rest, found := strings.Cut(out, "backup target offsite")
	if !found {
		h.Fatalf("the target is missing in %s: %v", out, err)
	}
	return strings.Join(strings.Fields(rest), " ")
}

// withFile runs restic alone, in a shell that has read a file of secrets.
func (h *host) withFile(text, commands string) {
	h.Helper()
	check(h, os.WriteFile(h.pool.Dir+"/notes.env", []byte(text), 0o600))
	shell := exec.CommandContext(h.deadline(), "bash", "-ea")
	shell.Dir, shell.Stdin = h.pool.Dir, strings.NewReader(". ./notes.env\n"+commands)
	shell.Env = []string{"PATH=" + tools(h.T), "HOME=" + h.pool.Dir, "RESTIC_REPOSITORY=" + h.target.repository()}
	if out, err := shell.CombinedOutput(); err != nil {
		h.Fatalf("%s: %v\n%s", commands, err, out)
	}
}

func TestPassword(t *testing.T) {
	s := newStore(t)
	check(t, os.RemoveAll(s.dir), os.Mkdir(s.dir, 0o700))
	s.settings = "installation: production"
	h := newHost(t, s.serveS3())
	check(t, os.WriteFile(h.pool.Dir+"/offsite.env", []byte(strings.Replace(secrets, password, "replace-with-a-long-password", 1)), 0o600))
	h.refuses("backup init", "because RESTIC_PASSWORD is a placeholder")
	for typed, cause := range map[string]string{
		password + "  # also in my notes": "comment", password + ";": "semicolon", "“" + password + "”": "typographic", password + "\u200b": "invisible",
	} {
		h.setSecret(typed)
		h.refuses("backup init", "cannot create the repository, because .*"+cause)
	}
	if entries, err := os.ReadDir(s.dir); err != nil || len(entries) > 0 {
		t.Fatalf("the refused commands have left %v, %v", entries, err)
	}

	root, err := realdaemon.Root()
	check(t, err)
	generated := h.sh(root+"/bin/tarn", "backup", "password")
	h.setSecret(generated)
	h.create("unprotected", "nfs", 8*mib, "backup=none")
	h.wantText(h.tarn("backup init --json"), "no volume")
	h.withFile(strings.Replace(secrets, password, generated, 1), "restic cat config")
}

func TestDoubtfulSetup(t *testing.T) {
	s := newStore(t)
	h := newHost(t, s)
	h.wantText(h.checkTarget(), "secrets in") // a host without volumes gets no warning
	h.create("unprotected", "nfs", 8*mib, "backup=none")
	h.wantText(h.checkTarget(), "no volume")
	files := h.create("data", "nfs", 8*mib)
	tree := files.change()
	h.wantText(h.checkTarget(), "secrets in")

	// Version 0.4.0 has created repositories with such a password.
	const typed = password + "  # also in my notes"
	check(t, os.WriteFile(h.pool.Dir+"/new", []byte(typed), 0o600))
	h.withFile(secrets, "restic key passwd --new-password-file new")
	h.setSecret(typed)
	h.wantText(h.tarn("backup init --json"), "already existed", "contains a comment")
	h.wantText(h.checkTarget(), "contains a comment")
	h.backup("run", 1)
	files.wantBackup(tree)

	h.sh("zfs", "create", "-o", "mountpoint="+h.pool.Dir+"/inside", h.pool.Name+"/inside")
	s.dir = h.pool.Dir + "/inside/repository"
	check(t, os.RemoveAll(h.pool.Dir+"/offsite.env"))
	s.reset()
	s.configure(h.pool.Dir)
	h.restart()
	h.wantText(h.tarn("backup init --json"), "in the ZFS pool "+h.pool.Name)
	h.wantText(h.checkTarget(), "in the ZFS pool "+h.pool.Name)
}

func TestZoneWithoutFiles(t *testing.T) {
	if _, err := os.Stat("/usr/share/zoneinfo"); err == nil {
		realhost.Sh(t, "mount", "-t", "tmpfs", "empty", "/usr/share/zoneinfo")
		t.Cleanup(func() { realhost.Sh(t, "umount", "/usr/share/zoneinfo") })
	}
	h := newHost(t, newStore(t))
	h.create("data", "nfs", 8*mib).change()
	made := h.backup("run", 1)[0].Time
	// A minute after the backup in UTC is hours before it in Tokyo.
	before := " --dry-run --before " + made.Add(2*time.Minute).UTC().Format("2006-01-02T15:04")
	t.Setenv("TZ", "Asia/Tokyo")
	h.backup("forget shop/data"+before, 0)
	t.Setenv("TZ", "Asia/Tokio")
	h.refuses("backup forget shop/data"+before, "TZ=Asia/Tokio is unknown")
	t.Setenv("TZ", "UTC")
	if len(h.rows("forget shop/data"+before)) == 0 {
		t.Error("no backup is before that time in UTC")
	}
}
