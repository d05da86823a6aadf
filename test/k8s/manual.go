package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// The pages whose commands the test runs.
const (
	manual           = "docs/install.md"
	readme           = "README.md"
	startPage        = "docs/getting-started.md"
	singlePage       = "docs/single-machine.md"
	troublePage      = "docs/troubleshooting.md"
	restorePage      = "docs/restore.md"
	backupsPage      = "docs/backups.md"
	kmsPage          = "docs/kms.md"
	encryptionPage   = "docs/encryption.md"
	integrationsPage = "docs/integrations.md"
	machinesPage     = "docs/machines.md"
	rebindPage       = "docs/rebind.md"
	recoveryPage     = "docs/recovery.md"
	migrationPage    = "docs/replication.md"
	movePage         = "docs/move-a-pool.md"
	nvmePage         = "docs/nvme.md"
	routerPage       = "docs/many-hosts.md"
	snapshotsPage    = "docs/snapshots.md"
	upgradePage      = "docs/upgrade.md"
)

var (
	// namedYAML allows no hyphen, so that a page does not replace the backup-values.yaml of the tests.
	namedYAML   = regexp.MustCompile(`^# (\w+\.yaml)\n`)
	remoteCRDs  = regexp.MustCompile(`-k "https://\S+/crd\?\S+`)
	remoteRoles = regexp.MustCompile(`-k "https://\S+/snapshot-controller\?\S+`)
)

// shellFunctions takes the real home directory and the paths of hack/vm/exec and bin/tarn. Commands in pods get five attempts,
// because `tarn check` can time out while an emulated node starts its containers. The pages use scp only for k3s's folder of
// images, so it also imports the archive, as k3s would.
const shellFunctions = `in-guest() { HOME=%q %q "k8s-$1" -- "${@:2}"; }
ssh() { in-guest "$@"; }
scp() {
  local node=${2/:*/} file=${2#*:}/${1##*/}
  in-guest "$node" dd status=none of="$file" <"$1" && in-guest "$node" ctr -n k8s.io images import "$file"
}
tarn() { %q "$@"; }
kubectl() {
  for _ in 1 2 3 4 5; do
    command kubectl "$@" && return
    [[ " $* " = *" exec "* ]] || break
  done
  return 1
}
`

// userFile returns a path in the directory in which the manual's commands run.
func (c *cluster) userFile(name string) string { return filepath.Join(c.dir, "user", name) }

// section returns a step that runs the commands below a heading of the manual. Sections must
// run in the order of the page.
func (c *cluster) section(title string) act {
	step := c.sectionOf(manual, title)
	return act{step.title, func(ctx context.Context) (string, error) {
		page, err := os.ReadFile(manual)
		if err != nil {
			return "", err
		}
		offset := strings.Index(string(page), "# "+title+"\n")
		if offset < c.manualOffset {
			return "", fmt.Errorf("the section %q is missing or out of order", title)
		}
		c.manualOffset = offset
		return step.do(ctx)
	}}
}

// sectionOf returns a step that runs the commands below a heading of a page. A YAML block becomes
// the standard input, or the file that its first line names. edits are pairs of old and new text for the commands and that file.
func (c *cluster) sectionOf(path, title string, edits ...string) act {
	return act{path + ": " + title, func(ctx context.Context) (string, error) {
		page, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		blocks := map[string]string{}
		for _, block := range markdown.Parse(string(page)).Section(markdown.Anchor(title)) {
			blocks[block.Language] += block.Text
		}
		script := strings.ReplaceAll(markdown.Unchain(blocks["console"]), "\\\n", "")
		if script == "" {
			return "", fmt.Errorf("the section %q is missing, or has no commands", title)
		}
		if !c.localAccess { // most pods run on the storage host, and must still test the network protocols
			script = strings.ReplaceAll(script, " --set localAccess=true", "")
		}
		// This cluster has no route to the Internet and no network plugin.
		script = remoteCRDs.ReplaceAllLiteralString(script, fmt.Sprintf("-f %q", c.program("crd")))
		script = remoteRoles.ReplaceAllLiteralString(script, fmt.Sprintf("-f %q", c.program("rbac-snapshot-controller.yaml")))
		input := strings.Replace(blocks["yaml"], "  containers:", "  hostNetwork: true\n  containers:", 1)
		if name := namedYAML.FindStringSubmatch(input); name != nil {
			if err := os.WriteFile(c.userFile(name[1]), []byte(strings.NewReplacer(edits...).Replace(input)), 0o644); err != nil {
				return "", err
			}
			input = ""
		}
		out, err := c.asUser(ctx, strings.NewReplacer(edits...).Replace(script), input)
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("%d commands", strings.Count(script, "\n")), os.WriteFile(filepath.Join(c.logs(), title+".log"), []byte(out), 0o644)
	}}
}

// shellStep returns a step that calls the function of a file with that title. Its last line of output is the result.
func (c *cluster) shellStep(file, title string, args ...string) act {
	return act{strings.Join(append([]string{title}, args...), " "), func(ctx context.Context) (string, error) {
		dir, err := filepath.Abs("test/k8s")
		if err != nil {
			return "", err
		}
		out, err := c.asUser(ctx, fmt.Sprintf(". %q/steps.sh\n. %[1]q/%s\n%s %s", dir, file, strings.ReplaceAll(title, " ", "-"), strings.Join(args, " ")), "")
		out = strings.TrimSpace(out)
		return out[strings.LastIndex(out, "\n")+1:], err
	}}
}

// asUser runs commands in the shell of an administrator, whose ssh reaches the guests, and whose kubectl finds the plugin.
func (c *cluster) asUser(ctx context.Context, script, input string) (string, error) {
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	vmExec, tarn := filepath.Join(root, "hack/vm/exec"), filepath.Join(root, "bin/tarn")
	script = fmt.Sprintf(shellFunctions, os.Getenv("HOME"), vmExec, tarn) + script
	if err := os.WriteFile(c.path("commands.sh"), []byte(script), 0o644); err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "bash", "-ex", "-o", "pipefail", c.path("commands.sh"))
	cmd.Dir, cmd.Stdin, cmd.WaitDelay = c.userFile(""), strings.NewReader(input), time.Minute
	cmd.Env = append(c.environment(), "HOME="+c.path("home"), "KUBECONFIG="+c.kubeconfig("admin"), "PATH="+c.programs+":"+os.Getenv("PATH")+":"+filepath.Join(root, "bin"),
		"BACKUP_TOOLS="+c.backupTools)
	return printed(cmd)
}
