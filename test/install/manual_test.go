// Package install tests the release files and the manual's commands for hosts. The tests with
// the tag vm run in guests with systemd; see `make test-install`.
package install

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

const (
	root       = "../.."
	guide      = "docs/install.md"
	upgrade    = "docs/upgrade.md"
	outside    = "deploy/systemd/README.md"
	encryption = "docs/encryption.md"
	kmsPage    = "docs/kms.md"

	// buildSection is the section of the guide that runs outside the guests.
	buildSection = "get-tarn"
	reboot       = "reboot"
)

// step names a function of steps.sh. If the step has a page, the name is also the anchor of a
// section, and the function must run all commands of that section.
type step struct{ page, name string }

// story is the life of a storage host.
var story = []step{
	{guide, "prepare-the-storage-host"},
	{guide, "prepare-the-nodes"},
	{"", "keep-only-zfs"},
	{guide, "without-kubernetes"},
	{"", "repeat-init"},
	{guide, "add-nodes"},
	{kmsPage, "with-systemd"},
	{"", "write-volumes"},
	{"", "defaults-are-safe"},
	{encryption, "rotate-the-key-of-the-kms"},
	{encryption, "replace-the-key-of-a-volume"},
	{encryption, "restore-a-wrapped-key"},
	{"", "unmount-volumes"},
	{"", reboot},
	{"", "read-volumes"},
	{upgrade, "upgrade-a-storage-host"},
	{"", "demo-from-the-image"},
	{"", "interrupt-the-demo"},
	{guide, "uninstall-from-a-host"},
	{"", "demo-from-go-install"},
	{"", "install-again"},
	{outside, "install-without-a-package"},
	{outside, "switch-to-the-package"},
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// commands returns the lines of a page's shell blocks, by the anchor of their section.
func commands(t *testing.T, page string) map[string][]string {
	t.Helper()
	doc := markdown.Parse(read(t, filepath.Join(root, page)))
	sections := map[string][]string{}
	for _, b := range doc.Blocks {
		if b.Language != "yaml" && b.Language != "text" && b.Language != "mermaid" {
			anchor := doc.Headings[b.Section-1]
			sections[anchor] = append(sections[anchor], strings.Split(strings.TrimSpace(strings.ReplaceAll(markdown.Unchain(b.Text), "\\\n", "")), "\n")...)
		}
	}
	return sections
}

func TestEveryCommandOfTheGuideHasATest(t *testing.T) {
	untested := commands(t, guide)
	delete(untested, buildSection)
	for _, s := range story {
		if s.page == guide {
			delete(untested, s.name)
		}
	}
	for _, call := range regexp.MustCompile(`\bc\.section\("(.+?)"\)`).FindAllStringSubmatch(read(t, "../k8s/install.go"), -1) {
		delete(untested, markdown.Anchor(call[1]))
	}
	for anchor, lines := range untested {
		t.Errorf("no test runs %q: add the section %s to the story, or to test/k8s/install.go", lines, anchor)
	}
}

func TestEveryCommandOfTheUpgradeHasATest(t *testing.T) {
	wantTested(t, upgrade, "upgradePage", commands(t, upgrade))
}

func TestEveryCommandForManyHostsHasATest(t *testing.T) {
	steps := read(t, "../k8s/router.go")
	untested := commands(t, "docs/many-hosts.md")
	for _, call := range regexp.MustCompile(`\bc\.sectionOf\(routerPage, "(.+?)"`).FindAllStringSubmatch(steps, -1) {
		delete(untested, markdown.Anchor(call[1]))
	}
	for anchor, lines := range untested {
		t.Errorf("no test runs %q: add the section %s to test/k8s/router.go", lines, anchor)
	}
}

// wantTested fails for each section that neither the story nor the Kubernetes test runs. constant
// is the name of the page in test/k8s.
func wantTested(t *testing.T, page, constant string, sections map[string][]string) {
	t.Helper()
	for _, s := range story {
		if s.page == page {
			delete(sections, s.name)
		}
	}
	for _, call := range regexp.MustCompile(`\bc\.sectionOf\(`+constant+`, "(.+?)"`).FindAllStringSubmatch(read(t, "../k8s/install.go")+read(t, "../k8s/upgrade.go"), -1) {
		delete(sections, markdown.Anchor(call[1]))
	}
	for anchor, lines := range sections {
		t.Errorf("no test runs %q: add the section %s to the story, or to test/k8s/install.go", lines, anchor)
	}
}

func TestStoryFollowsTheOrderOfEachPage(t *testing.T) {
	reached := map[string]int{}
	for _, s := range story {
		if s.page == "" {
			continue
		}
		position := slices.Index(markdown.Parse(read(t, filepath.Join(root, s.page))).Headings, s.name)
		if position < reached[s.page] || len(commands(t, s.page)[s.name]) == 0 {
			t.Errorf("%s#%s is missing, is out of order or has no commands", s.page, s.name)
		}
		reached[s.page] = position
	}
}
