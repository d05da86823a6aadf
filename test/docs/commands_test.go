package docs

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// pages returns the parsed documentation.
func pages(t *testing.T) []markdown.Doc {
	t.Helper()
	list, err := markdown.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// reader validates the commands of one page.
type reader struct {
	makefile string
	// written are the files that earlier commands of the page made.
	written map[string]bool
}

// tools maps each allowed command to a check of its arguments, or to nil. The tests of
// cmd/tarn check the arguments of tarn.
func tools() map[string]func(*reader, []string) error {
	return map[string]func(*reader, []string) error{
		"tarn":    nil,
		"make":    (*reader).make,
		"kubectl": (*reader).kubectl,
		"docker":  verbs("build", "push", "create", "cp", "rm"),
		"helm":    verbs("install", "upgrade", "uninstall", "template", "lint", "get", "push"),
		"zfs": verbs("create", "get", "set", "inherit", "list", "rename", "snapshot", "destroy", "send", "receive", "load-key", "change-key", "mount", "unmount", "holds", "release", "clone", "diff",
			"rollback", "version", "promote"),
		"zpool":       verbs("create", "import", "export", "status", "clear", "list", "scrub", "online", "replace", "history", "reguid", "events", "get", "set", "upgrade", "sync", "add"),
		"systemctl":   verbs("start", "stop", "restart", "enable", "reenable", "disable", "status", "daemon-reload", "edit", "cat", "is-active"),
		"apt":         verbs("install", "update", "full-upgrade", "remove", "purge"),
		"apt-get":     verbs("install", "update"),
		"exportfs":    flags("-v", "-ra", "-r", "-o", "-u"),
		"iscsiadm":    flags("-m", "-P"),
		"journalctl":  flags("-u", "-t", "-f", "-n", "-b", "--since", "-k"),
		"skopeo":      verbs("copy"),
		"umask":       nil,
		"head":        flags("-n"),
		"tail":        flags("-n"),
		"syncoid":     nil, // a guest test runs these commands
		"restic":      nil, // test/backup runs these commands
		"zgenhostid":  nil,
		"modprobe":    nil,
		"ssh":         (*reader).ssh,
		"ctr":         flags("-n", "-"),
		"k3s":         verbs("ctr"),
		"scp":         nil,
		"install":     nil,
		"base64":      flags("-d"),
		"cat":         nil,
		"jq":          flags("-r"),
		"xargs":       flags("-a", "-d", "-I", "-L", "-r"),
		"find":        flags("-mindepth", "-type", "-printf"),
		"truncate":    flags("--size"),
		"mkdir":       nil,
		"mv":          nil,
		"sort":        flags("-u"),
		"set":         flags("-o"),
		"sed":         flags("-n"),
		"cd":          nil,
		"chmod":       nil,
		"test":        nil,
		"chown":       nil,
		"cp":          nil,
		"dd":          nil,
		"dmesg":       nil,
		"findmnt":     nil,
		"fuser":       nil,
		"grep":        nil,
		"hack/vm/run": nil, "hack/vm/shell": nil,
		"ls":         nil,
		"mount":      nil,
		"umount":     nil,
		"multipath":  nil,
		"ps":         nil,
		"rm":         nil,
		"ss":         nil,
		"stat":       nil,
		"targetcli":  nil,
		"xfs_repair": nil,
		"e2fsck":     nil,
		"tar":        flags("-C", "-c", "-x"),
		"reboot":     nil,
		"ufw":        verbs("allow"),

		"sbd":           verbs("test-watchdog"),
		"drbdadm":       verbs("resize", "primary", "connect", "disconnect", "create-md", "up"),
		"cibadmin":      flags("--delete-all", "--force", "--xpath"),
		"crm_attribute": flags("--name", "--update", "--delete"),
		"crm_resource":  flags("--wait", "--show-metadata", "--cleanup"),
		"crm_standby":   flags("--update"),
	}
}

// verbs returns a check that the first argument is a known verb.
func verbs(known ...string) func(*reader, []string) error {
	return func(_ *reader, args []string) error {
		if len(args) == 0 || !slices.Contains(known, args[0]) {
			return fmt.Errorf("the verb of %q is not in %v", args, known)
		}
		return nil
	}
}

// flags returns a check that all flags are known.
func flags(known ...string) func(*reader, []string) error {
	return func(_ *reader, args []string) error {
		for _, a := range args {
			if strings.HasPrefix(a, "-") && !slices.Contains(known, a) {
				return fmt.Errorf("the flag %s is not in %v", a, known)
			}
		}
		return nil
	}
}

func (r *reader) make(args []string) error {
	for _, target := range args {
		if !strings.Contains(target, "=") && !strings.Contains(r.makefile, "\n"+target+":") {
			return fmt.Errorf("the Makefile has no target %s", target)
		}
	}
	return nil
}

// kubectl checks the verb, the input files and the command of an exec.
func (r *reader) kubectl(args []string) error {
	// The namespace can precede the verb.
	for len(args) > 1 && (args[0] == "-n" || args[0] == "--namespace") {
		args = args[2:]
	}
	if err := verbs("apply", "create", "delete", "get", "describe", "logs", "exec", "patch", "annotate", "label", "replace", "rollout",
		"scale", "taint", "cordon", "uncordon", "drain", "wait", "kustomize", "diff", "version", "run", "cp", "krew", "tarn")(r, args); err != nil {
		return err
	}
	for i, a := range args {
		switch {
		case a == "--" && args[0] == "exec":
			return r.check(args[i+1:])
		case a == "-k" || a == "-f" && args[0] != "logs":
			if i+1 == len(args) {
				return fmt.Errorf("nothing follows %s", a)
			}
			if err := r.exists(args[i+1]); err != nil {
				return err
			}
		case strings.HasPrefix(a, "--from-file="):
			file := a[strings.LastIndex(a, "=")+1:]
			if err := r.exists(strings.Replace(file, "$HOME/", "~/", 1)); err != nil {
				return err
			}
		case args[0] == "kustomize" && i == 1:
			if err := r.exists(a); err != nil {
				return err
			}
		}
	}
	return nil
}

// ssh checks the remote command.
func (r *reader) ssh(args []string) error {
	if len(args) < 2 {
		return nil
	}
	if len(args) > 2 {
		return r.check(args[1:])
	}
	return r.checkLine(args[1])
}

// checkLine checks each command of a line.
func (r *reader) checkLine(line string) error {
	list, err := markdown.Split(line)
	for _, argv := range list {
		err = errors.Join(err, r.check(argv))
	}
	return err
}

// exists checks that a file is in the repository or was written by an earlier command.
// test/manifests checks URLs.
func (r *reader) exists(path string) error {
	if path == "-" || r.written[path] || strings.HasPrefix(path, "https://") {
		return nil
	}
	if found, err := filepath.Glob(filepath.Join(root, path)); err != nil || len(found) == 0 {
		return fmt.Errorf("%s is neither in the project nor made by an earlier command", path)
	}
	return nil
}

// ours matches paths in the repository.
var ours = regexp.MustCompile(`^(deploy|docs|hack|test)/`)

// program matches the binary's directory after a build and in the image.
var program = regexp.MustCompile(`^(bin)?/`)

// assignment matches NAME="$(COMMAND)", after the parser has removed the quotes.
var assignment = regexp.MustCompile(`^\w+=\$\((.+)\)$`)

func (r *reader) check(argv []string) error {
	if m := assignment.FindStringSubmatch(argv[0]); m != nil && len(argv) == 1 {
		return r.checkLine(m[1])
	}
	if len(argv) > 1 && argv[0] == "sudo" {
		argv = argv[1:]
	}
	rule, known := tools()[program.ReplaceAllString(argv[0], "")]
	if !known {
		return fmt.Errorf("the tool %q is unknown to this test", argv[0])
	}
	for _, a := range argv {
		if ours.MatchString(a) {
			if err := r.exists(a); err != nil {
				return err
			}
		}
	}
	if rule == nil {
		return nil
	}
	return rule(r, argv[1:])
}

func newReader(t *testing.T) *reader {
	return &reader{makefile: read(t, "Makefile") + read(t, "hack/release/targets.mk"), written: map[string]bool{}}
}

// Every documented command uses a known tool, valid arguments and existing files.
func TestEveryCommandIsKnown(t *testing.T) {
	for _, d := range pages(t) {
		r := newReader(t)
		for _, b := range d.Blocks {
			if first, _, _ := strings.Cut(b.Text, "\n"); b.Language == "yaml" && strings.HasPrefix(first, "# ") {
				r.written[first[2:]] = true // the comment names the block's file
			}
			switch b.Language {
			case "", "text", "yaml", "mermaid": // what a command prints, pictures; see TestEveryYAMLBlockIsValid
				continue
			case "console", "sh", "indented":
			default:
				t.Errorf("%s:%d: a block of %q is not tested", d.Path, b.Line, b.Language)
				continue
			}
			commands, err := b.Commands()
			if err != nil {
				t.Errorf("%s: %v", d.Path, err)
			}
			for _, c := range commands {
				if err := r.check(c.Argv); err != nil {
					t.Errorf("%s:%d: %v", d.Path, c.Line, err)
				}
				if _, file, ok := strings.Cut(strings.Join(c.Argv, " "), "kms rotate --key-file "); ok {
					r.written[file] = true
				}
				r.written[c.Writes] = true
				if at := slices.Index(c.Argv, "--output"); at > 0 && slices.Contains(c.Argv, "key") {
					r.written[c.Argv[at+1]] = true
				}
				if at := slices.Index(c.Argv, "--master-key-file"); at > 0 && slices.Contains(c.Argv, "--create") {
					r.written[c.Argv[at+1]] = true
				}
			}
		}
		// Inline code can name a tool without being a command.
		for _, s := range d.Spans {
			list, err := markdown.Split(s)
			if err != nil || len(list) == 0 {
				continue // no command
			}
			if _, known := tools()[list[0][0]]; !known || len(list[0]) == 1 {
				continue
			}
			for _, argv := range list {
				if err := r.check(argv); err != nil {
					t.Errorf("%s: `%s`: %v", d.Path, s, err)
				}
			}
		}
	}
}

func TestOutputAfterAPromptIsNotCheckedAsACommand(t *testing.T) {
	commands, err := markdown.Block{Text: "$ kubectl get pvc\nit's [output]\n$ frobnicate\n"}.Commands()
	if err != nil || len(commands) != 2 {
		t.Fatalf("got %v, %v, want two commands", commands, err)
	}
	if r := newReader(t); r.check(commands[0].Argv) != nil || r.check(commands[1].Argv) == nil {
		t.Errorf("only the first of %v must pass", commands)
	}
}

func TestUnknownCommandsAreRefused(t *testing.T) {
	for _, line := range []string{
		"frobnicate", "zfs remove tank/a", "zpool", "make everything", "kubectl aply -k deploy", "kubectl apply -k deploy/nowhere",
		"kubectl apply -f nowhere.yaml", "kubectl -n tarn exec a -- frobnicate", "kubectl exec a -- zfs nothing", "cat deploy/nothing.yaml",
		"exportfs -x", "kubectl create secret generic a --from-file=nowhere.key", "kubectl frob", "helm frob", "install deploy/systemd/nothing-*.env a", "systemctl frob tarn", "ssh host zfs nothing", "ssh host 'ls && frobnicate'", "sudo frobnicate", "ls | frobnicate", `a="$(frobnicate)"`,
	} {
		list, err := markdown.Split(line)
		if err != nil {
			t.Fatal(err)
		}
		refused := false
		for _, argv := range list {
			refused = refused || newReader(t).check(argv) != nil
		}
		if !refused {
			t.Errorf("%q passes", line)
		}
	}
}
