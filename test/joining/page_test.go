package joining

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/cli/join"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

var (
	numberedStep = regexp.MustCompile(`(?m)^\d+\. .*`)
	linkAnchor   = regexp.MustCompile(`#([\w-]+)\)`)
)

// operator follows the manual on a holder of the CA.
type operator struct {
	*site
	holder *machine
	// saved, request and outcome are the results of the last save, invitation and removal.
	saved   []byte
	request join.Request
	outcome authority.Outcome
}

func (s *site) page(name string) string {
	text, err := os.ReadFile("../../docs/" + name)
	s.must(err)
	return string(text)
}

// follow runs an action for each link in the numbered steps of a section. Each action must have a link, and the reverse.
func (o *operator) follow(heading string, actions map[string]func()) {
	_, section, _ := strings.Cut(o.page("machines.md"), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	links := linkAnchor.FindAllStringSubmatch(strings.Join(numberedStep.FindAllString(section, -1), "\n"), -1)
	o.equal("links in "+heading, len(links), len(actions))
	for _, link := range links {
		action, isKnown := actions[link[1]]
		if o.equal(link[1]+" is known", isKnown, true); action != nil {
			o.Log(link[1])
			action()
			o.settle()
		}
	}
}

// settle waits for a delivery or poll, and restarts the daemons whose settings have changed.
func (s *site) settle() {
	s.pass(syncTime)
	for _, m := range s.machines {
		if m.restarts.Swap(0) > 0 && m.cancel != nil {
			m.start()
		}
	}
}

// commands returns those in the first block of a section, as they would be without Kubernetes.
func (s *site) commands(page, anchor string) []markdown.Command {
	d := markdown.Parse(strings.ReplaceAll(s.page(page), "kubectl tarn ", "tarn "))
	blocks := d.Section(anchor)
	s.equal(anchor+" has a block", len(blocks) > 0, true)
	list, err := blocks[0].Commands()
	s.must(err)
	return list
}

// enter calls the code behind some commands. other is the machine that they name.
func (o *operator) enter(commands []markdown.Command, other *machine) {
	h := o.holder
	for _, c := range commands {
		file := path.Base(c.Argv[len(c.Argv)-1])
		switch line := strings.Join(c.Argv, " "); line {
		case "tarn machines invite storage-2":
			o.request = h.invite(other)
		case "ssh storage-2 tarn join", "ssh storage-2 tarn join --replace-ca":
			o.request.ReplaceCA = slices.Contains(c.Argv, "--replace-ca")
			o.must(other.join(o.request))
		case "ssh storage-2 tarn ha setup":
			other.start()
		case "tarn machines remove worker-1 --yes":
			o.outcome = h.remove(other.name)
		case "tarn machines replace-ca --yes":
			o.must(h.ReplaceCA(o.Context()))
		case "tarn machines list":
			o.has(h.list(), h.name+"* joined")
		case "tarn keys restore --hold-ca":
			o.must(h.Restore(o.Context(), o.saved))
		case "tarn key --create --master-key-file /var/lib/tarn/master.key":
			o.must(errorOf(chap.CreateKey(h.path(file))))
		case "cp -p /var/lib/tarn/master.key /var/lib/tarn/master.key.old":
			h.write(file, h.read("master.key"))
		case "rm /var/lib/tarn/master.key":
			o.must(os.Remove(h.path(file)))
		case "systemctl stop tarn":
			h.stop()
		case "systemctl start tarn":
			h.start()
		case "cat passphrase tarn-keys.age", "ssh storage-1 tarn ha setup", "ssh storage-1 tarn ha status --wait":
		default:
			o.Fatalf("the test lacks the command %q", line)
		}
	}
}
