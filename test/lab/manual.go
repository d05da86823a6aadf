//go:build vm

package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// AdaptNames replaces the names and addresses of the manual's examples with those of the guests.
func (c *Cluster) AdaptNames(preferred ...string) {
	c.names = strings.NewReplacer(append(preferred, "storage-1", c.First.Name, "storage-2", c.Second.Name,
		"ssh worker-1", "ssh "+c.Node.Name, "ssh witness", "ssh "+c.Node.Name, "worker-1", "node-1",
		"192.0.2.10", StorageAddress, "192.0.2.11", SecondAddress, "192.0.2.12", NodeAddress, "192.0.2.20", NodeAddress,
		"ata-DISK-1", "virtio-disk0", "ata-DISK-2", "virtio-disk1", "ata-DISK-3", "virtio-disk0", "ata-DISK-4", "virtio-disk1",
		"kubectl tarn machines ", InRouter+"machines ")...)
}

// Lines returns the nth block of a section of the page. A section of another page has the form FILE#SECTION.
// Of a block with output, it returns only the commands.
func (c *Cluster) Lines(section string, n int) (lines []string) {
	c.T.Helper()
	block := c.block(section, n)
	if !block.IsTranscript() {
		return strings.Split(strings.TrimSpace(markdown.Unchain(block.Text)), "\n")
	}
	for _, entry := range block.Entries() {
		lines = append(lines, entry.Input)
	}
	return lines
}

func (c *Cluster) block(section string, n int) markdown.Block {
	c.T.Helper()
	page := c.Page
	if file, anchor, isElsewhere := strings.Cut(section, "#"); isElsewhere {
		text, err := os.ReadFile(filepath.Join(c.Node.Tree, "docs", file))
		c.Node.Must(err)
		page, section = markdown.Parse(string(text)), anchor
	}
	blocks := page.Section(section)
	if n >= len(blocks) {
		c.T.Fatalf("the section %s has only %d blocks", section, len(blocks))
	}
	blocks[n].Text = c.names.Replace(blocks[n].Text)
	return blocks[n]
}

// StandIns replaces the commands of the page that need a network. A reboot ends a guest.
const StandIns = `apt() { [[ $1 = install && $2 != ./* ]] || ` + InstallPackage + `; }
reboot() { systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1 systemctl reboot; }
`

// Follow runs a block of the page.
func (c *Cluster) Follow(g *Guest, section string, n int) {
	c.T.Helper()
	for _, line := range c.Lines(section, n) {
		c.Enter(g, line)
	}
}

var remoteCommand = regexp.MustCompile(`^(?:(.*) \| )?ssh (\S+) (.*)`)

// Enter runs a line of the page, and answers each question with yes. It does the work of ssh itself.
func (c *Cluster) Enter(g *Guest, line string) {
	c.T.Helper()
	began, input := time.Now(), "<<<yes"
	if parts := remoteCommand.FindStringSubmatch(line); parts != nil {
		if parts[1] != "" {
			input = "< <(base64 -d <<<" + g.Sh(parts[1]+" | base64 -w 0") + ")"
		}
		g, line = c.Guests()[slices.IndexFunc(c.Guests(), func(g *Guest) bool { return g.Name == parts[2] })], parts[3]
	}
	if line == "tarn ha status --wait" {
		c.Settle(g)
		return
	}
	out := g.Sh(StandIns + "{ " + line + "; } " + input + " | tee /dev/stderr")
	c.T.Logf("%s: %s (%s)\n%s", g.Name, line, time.Since(began).Round(time.Second), out)
}
