package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/lab/transcript"
	"github.com/tarn-csi/tarn/test/poll"
)

// settleTimeout limits the wait for the state that a page shows.
const settleTimeout = 5 * time.Minute

// observation matches the commands that change nothing. A reader repeats them until the cluster has settled.
var observation = regexp.MustCompile(`^kubectl (get|tarn (status|describe|volumes|snapshots|\w+ list))\b|--dry-run`)

// No command of firstPages may print a warning.
var (
	firstPages = []string{readme, startPage, singlePage}
	warning    = regexp.MustCompile(`(?i)\bwarn`)
)

// drainNotice is part of every drain of a node with a DaemonSet.
const drainNotice = "Warning: ignoring DaemonSet-managed Pods"

// standIns adapts the pages to the test. hack/k8s/run has built the release, and the plugin is in the PATH.
var standIns = strings.NewReplacer(
	"make release plugin", "ls build/release",
	"make release", "ls build/release",
	"sudo install bin/kubectl-tarn /usr/local/bin", "kubectl plugin list",
	"--replace --yes", "--replace --yes 2>&1 | tee replacing.txt", // for the second terminal
	"v0.6.0", "v"+firstVersion,
	"hourly=24,daily=7", "daily=7,yearly=24", // a full hour during the run would add a snapshot
	"https://s3.example.com/tarn-backups", "http://10.99.0.1:9000/backups")

// follow returns a step that saves the named YAML blocks of a section, enters its commands, and compares their output.
// After a pause, the step continues with the command that has failed.
func (c *cluster) follow(path, title string) act {
	var comparer transcript.Comparer
	done := 0
	return act{path + ": " + title, func(ctx context.Context) (string, error) {
		page, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		count := 0
		for _, block := range markdown.Parse(string(page)).Section(markdown.Anchor(title)) {
			block.Text = standIns.Replace(markdown.Unchain(block.Text))
			if block.Language != "console" {
				if err := c.saveNamed(block); err != nil {
					return "", err
				}
				continue
			}
			for _, entry := range block.Entries() {
				if count++; count <= done {
					continue
				}
				out, err := c.enter(ctx, &comparer, entry)
				if err != nil {
					return "", fmt.Errorf("%s: %w", entry.Input, err)
				}
				if slices.Contains(firstPages, path) && warning.MatchString(strings.ReplaceAll(out, drainNotice, "")) {
					return "", fmt.Errorf("%s has printed a warning:\n%s", entry.Input, out)
				}
				if err := comparer.Compare(entry.Output, out); err != nil && block.IsTranscript() {
					fmt.Printf("%s:%d: $ %s\n%v\n", path, entry.Line, entry.Input, err)
					c.staleOutput = append(c.staleOutput, fmt.Sprintf("%s:%d", path, entry.Line))
				}
				done++
			}
		}
		if count == 0 {
			return "", errors.New("the section is missing, or has no commands")
		}
		return fmt.Sprintf("%d commands", count), nil
	}}
}

var fileComment = regexp.MustCompile(`^# ([\w-]+\.yaml)\n`)

// saveNamed writes a block into the user's directory if its first line names a file.
func (c *cluster) saveNamed(block markdown.Block) error {
	name := fileComment.FindStringSubmatch(block.Text)
	if name == nil {
		return nil
	}
	return os.WriteFile(c.userFile(name[1]), []byte(block.Text), 0o644)
}

var onWorker = regexp.MustCompile(`^(ssh|scp \S+) ` + workerNode)

// stderrFirst holds back standard output until the shell exits, because the two streams of a pod can overtake each other.
const stderrFirst = `exec 2>&1 >../stdout; trap 'cat ../stdout >&2' EXIT`

// enter runs a command, and returns both of its streams. Standard input has the passphrase of the saved keys.
func (c *cluster) enter(ctx context.Context, comparer *transcript.Comparer, entry markdown.Entry) (out string, err error) {
	hasWorker := slices.ContainsFunc(c.daemons, func(d daemon) bool { return d.name == workerNode })
	switch {
	case strings.TrimSpace(entry.Input) == "ssh "+nodeName+" reboot":
		return "", c.reboot(ctx)
	case onWorker.MatchString(entry.Input) && !hasWorker: // one guest is faster
		return "", nil
	}
	bin, err := filepath.Abs("bin")
	if err != nil {
		return "", err
	}
	script := fmt.Sprintf("set +x; unset -f kubectl; export TZ=UTC PATH=%q:$PATH\n%s\n%s", bin, stderrFirst, comparer.Adapt(entry.Input))
	end := time.Now().Add(settleTimeout)
	err = poll.Poller{}.Every(10*time.Second).Wait(ctx, "the command", func() (err error) {
		out, err = c.asUser(ctx, script, "a long passphrase\n")
		out = strings.ReplaceAll(out, c.guest(nodeName).Name, nodeName) // the host name of the guest
		// The clock of a starved guest is so slow that its heartbeats can miss the plugin's timeout.
		if err != nil && strings.Contains(out, "no heartbeat for") {
			fmt.Println("k8s: repeating after a lost connection:", entry.Input)
			return err
		}
		if entry.Output == "" || !observation.MatchString(entry.Input) || time.Now().After(end) {
			return poll.Stop(err)
		}
		return errors.Join(err, comparer.Compare(entry.Output, out))
	})
	return out, err
}

// showsRealOutput is the last step, so that one run finds all stale output.
func (c *cluster) showsRealOutput(context.Context) (string, error) {
	if len(c.staleOutput) > 0 {
		return "", fmt.Errorf("the output is stale at %s: copy it from the lines above", strings.Join(c.staleOutput, ", "))
	}
	return "", nil
}
