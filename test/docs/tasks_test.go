package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/docs/markdown"
)

// blocksOf returns the blocks directly below some headings of a page.
func blocksOf(t *testing.T, page string, anchors ...string) (list []markdown.Block) {
	t.Helper()
	d := markdown.Parse(read(t, page))
	for _, anchor := range anchors {
		blocks := slices.DeleteFunc(slices.Clone(d.Blocks), func(b markdown.Block) bool { return d.Headings[b.Section-1] != anchor })
		if len(blocks) == 0 {
			t.Fatalf("%s#%s is missing, or has no blocks", page, anchor)
		}
		list = append(list, blocks...)
	}
	return list
}

var (
	// hostAddress also matches a network, so that its address does not count as a host's.
	hostAddress = regexp.MustCompile(`\d+(\.\d+){3}(/\d+)?`)
	copiesKeys  = regexp.MustCompile(`\b(scp|tar|secret|cert|authkey)\b|\.(keys?|pem)\b`)
)

// A task starts with installed packages. Both halves of a pipe count.
func TestTasksAreShort(t *testing.T) {
	const machines, replication = "docs/machines.md", "docs/replication.md"
	addCopy := blocksOf(t, replication, "set-up")
	for name, task := range map[string]struct {
		limit  int
		blocks []markdown.Block
	}{
		"connect a host":  {3, blocksOf(t, machines, "connect-a-host-outside-the-cluster")},
		"add a host":      {3, blocksOf(t, machines, "add-a-host")},
		"migrate":         {4, slices.Concat(addCopy, blocksOf(t, replication, "migrate")[:1])},
		"keep a standby":  {4, slices.Concat(blocksOf(t, replication, "keep-a-standby")[:1], addCopy[1:])},
		"set up a pair":   {8, blocksOf(t, "docs/high-availability.md", "set-up")},
		"lock out a node": {1, blocksOf(t, machines, "lock-out-a-node")},
	} {
		t.Run(name, func(t *testing.T) {
			commands, addresses := effortOf(t, task.blocks)
			if len(commands) == 0 || len(commands) > task.limit {
				t.Errorf("got %d commands, want 1 to %d: %q", len(commands), task.limit, commands)
			}
			if i := slices.IndexFunc(commands, copiesKeys.MatchString); i >= 0 {
				t.Errorf("%q handles a secret by hand", commands[i])
			}
			if len(slices.Compact(slices.Sorted(slices.Values(addresses)))) != len(addresses) {
				t.Errorf("an address is written twice: %q", addresses)
			}
		})
	}
}

// effortOf returns the commands of some blocks, except those of apt, and the addresses in their commands and files.
func effortOf(t *testing.T, blocks []markdown.Block) (commands, addresses []string) {
	t.Helper()
	for _, b := range blocks {
		addresses = append(addresses, hostAddress.FindAllString(b.Text, -1)...)
		if b.Language == "yaml" {
			continue
		}
		list, err := b.Commands()
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range list {
			if !slices.Contains(c.Argv, "apt") {
				commands = append(commands, strings.Join(c.Argv, " "))
			}
		}
	}
	return commands, addresses
}

// The Kubernetes tests would detect a renamed heading only after their cluster has started.
func TestSectionsOfTheKubernetesTestsExist(t *testing.T) {
	code, paths := sources(t, "test/k8s"), map[string]string{}
	for _, m := range regexp.MustCompile(`(\w+) += "(docs/.+\.md)"`).FindAllStringSubmatch(code, -1) {
		paths[m[1]] = m[2]
	}
	calls := regexp.MustCompile(`\.sectionOf\((\w+), "(.+?)"`).FindAllStringSubmatch(code, -1)
	for _, m := range calls {
		blocksOf(t, paths[m[1]], markdown.Parse("# " + m[2]).Headings[0])
	}
	if len(calls) < 10 {
		t.Errorf("only %d sections were found", len(calls))
	}
}
