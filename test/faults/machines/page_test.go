//go:build vm

package machines

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/docs/markdown"
)

// adaptNames replaces the names and addresses of the manual's examples with those of the guests.
func (c *cluster) adaptNames(preferred ...string) {
	c.names = strings.NewReplacer(append(preferred, "storage-1", c.first.name, "storage-2", c.second.name,
		"ssh worker-1", "ssh "+c.node.name, "ssh witness", "ssh "+c.node.name, "worker-1", "node-1",
		"192.0.2.10", storageAddress, "192.0.2.11", secondAddress, "192.0.2.12", nodeAddress, "192.0.2.20", nodeAddress,
		"ata-DISK-1", "virtio-disk0", "ata-DISK-2", "virtio-disk1", "ata-DISK-3", "virtio-disk0", "ata-DISK-4", "virtio-disk1",
		"kubectl -n tarn exec deployment/tarn-router -- /tarn ", inRouter)...)
}

// lines returns the nth block of a section of the page. A section of another page has the form FILE#SECTION.
func (c *cluster) lines(section string, n int) []string {
	c.t.Helper()
	page := c.page
	if file, anchor, isElsewhere := strings.Cut(section, "#"); isElsewhere {
		text, err := os.ReadFile(filepath.Join(c.node.root, "docs", file))
		c.node.must(err)
		page, section = markdown.Parse(string(text)), anchor
	}
	blocks := slices.DeleteFunc(slices.Clone(page.Blocks), func(b markdown.Block) bool { return page.Headings[b.Section-1] != section })
	if n >= len(blocks) {
		c.t.Fatalf("the section %s has only %d blocks", section, len(blocks))
	}
	return strings.Split(c.names.Replace(strings.TrimSpace(blocks[n].Text)), "\n")
}

// standIns replaces the commands of the page that need a network. A reboot ends a guest.
const standIns = `apt() { [[ $1 = install && $2 != ./* ]] || ` + installPackage + `; }
reboot() { systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot; }
`

// follow runs a block of the page.
func (c *cluster) follow(g *guest, section string, n int) {
	c.t.Helper()
	for _, line := range c.lines(section, n) {
		c.enter(g, line)
	}
}

var remoteCommand = regexp.MustCompile(`^(?:(.*) \| )?ssh (\S+) (.*)`)

// enter runs a line of the page, and answers each question with yes. It does the work of ssh itself.
func (c *cluster) enter(g *guest, line string) {
	c.t.Helper()
	began, input := time.Now(), "<<<yes"
	if parts := remoteCommand.FindStringSubmatch(line); parts != nil {
		if parts[1] != "" {
			input = "< <(base64 -d <<<" + g.sh(parts[1]+" | base64 -w 0") + ")"
		}
		g, line = c.guests()[slices.IndexFunc(c.guests(), func(g *guest) bool { return g.name == parts[2] })], parts[3]
	}
	if line == "tarn ha status --wait" {
		c.settle(g)
		return
	}
	out := g.sh(standIns + "{ " + line + "; } " + input + " | tee /dev/stderr")
	c.t.Logf("%s: %s (%s)\n%s", g.name, line, time.Since(began).Round(time.Second), out)
}
