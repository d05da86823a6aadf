//go:build guest

package backup

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// script returns all console blocks below a heading of the manual.
func (h *host) script(page, heading string) (script string) {
	h.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	check(h, err)
	for _, block := range markdown.Parse(string(text)).Section(heading) {
		if block.Language == "console" {
			script += withoutPlugin.Replace(block.Text)
		}
	}
	return script
}

// withoutPlugin turns the manual's commands for kubectl into those for a host.
var withoutPlugin = strings.NewReplacer("kubectl tarn ", "tarn ", "restore -A", "restore --all", " -A", "")

// commands returns the commands below a heading of the manual.
func (h *host) commands(page, heading string) []string {
	h.Helper()
	// The other commands of the setup need systemd or a cluster.
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(markdown.Unchain(h.script(page, heading)))), func(line string) bool {
		return !slices.ContainsFunc([]string{"tarn backup ", "restic ", "jq ", "cat "}, func(start string) bool { return strings.HasPrefix(line, start) })
	})
	if len(lines) == 0 {
		h.Fatalf("%s has no commands below the heading %s", page, heading)
	}
	return lines
}

// follow runs commands of the manual in the pool's directory, and returns the output of the last one.
func (h *host) follow(lines ...string) (out string) {
	h.Helper()
	for _, line := range lines {
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), "tarn "); ok {
			command, _, _ = strings.Cut(command, " >")
			out = h.tarn(strings.NewReplacer("forget", "forget --yes", "/var/tmp", h.pool.Dir).Replace(command))
			continue
		}
		shell := exec.CommandContext(h.deadline(), "bash", "-e", "-o", "pipefail")
		shell.Dir, shell.Stdin = h.pool.Dir, strings.NewReader(line)
		shell.Env = append(strings.Fields(secrets), "PATH="+tools(h.T)+":/mnt/jq:/usr/bin", "HOME="+h.pool.Dir, "RESTIC_REPOSITORY="+h.target.repository())
		raw, err := shell.CombinedOutput()
		if out = string(raw); err != nil {
			h.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	return out
}

func (h *host) wantText(text string, parts ...string) {
	h.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			h.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

// replace destroys the host, and restores everything on one with another pool, master key and KMS.
func (h *host) replace() (next *host, manifests string) {
	h.destroy()
	next = newHost(h.T, h.target, "new")
	return next, next.follow(next.commands("recovery.md", "restore-volumes-by-hand")...)
}

func TestLostHost(t *testing.T) {
	h := newHost(t, newStore(t).serveS3(), "old")
	files, disk, sealed := h.create("data", "nfs", 8*mib), h.create("db", "block", 2*mib), h.create("sealed", "nfs", 8*mib, "encryption=on")
	want := map[*claim]string{files: files.change(), disk: disk.change(), sealed: sealed.change()}
	h.backup("run", 3)
	for _, row := range h.backup("run", 3) {
		if !row.Unchanged {
			t.Errorf("the idle volume %s was read", row.Volume)
		}
	}
	want[files] = files.change()
	for _, row := range h.backup("run", 3) {
		if row.Unchanged == (row.Volume == files.id) {
			t.Errorf("%s has unchanged=%t", row.Volume, row.Unchanged)
		}
	}
	h.wantClean()

	h, manifests := h.replace()
	diskClass := map[string]string{"iscsi": "tarn-ext4", "nvme": "tarn-nvme"}[realdaemon.DiskProtocol()]
	h.wantText(manifests, "claimRef:", "storageClassName: tarn-nfs", "storageClassName: "+diskClass)
	for c, content := range want {
		h.wantText(manifests, "volumeHandle: "+c.id)
		h.wantContent(c.on(h).path(), content)
	}
	sealed.on(h).wantProperty("encryption", "aes-256-gcm")
	h.wantContent(disk.on(h).startPod(), want[disk])
	h.wantContent(sealed.on(h).startPod()+"/file", h.content(sealed.on(h).path()+"/file"))
}
