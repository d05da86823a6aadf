package install

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

var (
	// keyPath finds the files and directories in which a command creates or reads keys.
	keyPath = regexp.MustCompile(`(?:key-file |tarn key .*--output |urandom of=|secret generic .*--from-file=(?:[\w.]+=)?)(\S+)`)
	// outsideCheckout matches paths that do not depend on the working directory.
	outsideCheckout = regexp.MustCompile(`^(/|~/|\$HOME/)`)
)

// The manual's commands run in the checkout or in build/release.
func TestManualKeepsKeysOutOfTheCheckout(t *testing.T) {
	docs, err := markdown.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, d := range docs {
		for _, b := range d.Blocks {
			if b.Language != "console" {
				continue
			}
			list, err := b.Commands()
			if err != nil {
				t.Fatal(err)
			}
			for i, c := range list {
				var paths []string
				line := strings.Join(c.Argv, " ")
				for _, m := range keyPath.FindAllStringSubmatch(line, -1) {
					paths = append(paths, m[1])
				}
				fromSecret := slices.ContainsFunc(list[:i+1], func(o markdown.Command) bool {
					return o.Line == c.Line && strings.Contains(strings.Join(o.Argv, " "), "get secret")
				})
				if fromSecret && c.Writes != "" {
					paths = append(paths, c.Writes)
				}
				if fromSecret && c.Writes != "" && !c.Appends || strings.Contains(line, "urandom") && !slices.Contains(c.Argv, "conv=excl") {
					t.Errorf("%s:%d: repeating the command overwrites a key", d.Path, c.Line)
				}
				for _, path := range paths {
					if found++; !outsideCheckout.MatchString(path) {
						t.Errorf("%s:%d: the key %s is in the working directory", d.Path, c.Line, path)
					}
				}
			}
		}
	}
	if found < 10 {
		t.Errorf("only %d keys were found", found)
	}
}

// The overlays have sample settings, and include the namespace with the keys.
func TestManualLeavesTheSampleOverlaysAlone(t *testing.T) {
	docs, err := markdown.Read(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range docs {
		for _, command := range regexp.MustCompile(`kubectl (apply|delete) -k \S*overlays/[\w.-]+`).FindAllString(read(t, filepath.Join(root, d.Path)), -1) {
			t.Errorf("%s: %s", d.Path, command)
		}
	}
}

func TestToolsIgnoreKeys(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, ".gitignore"), []byte(read(t, root+"/.gitignore")), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("git", "init", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	// In .dockerignore, the last matching line decides.
	docker := read(t, root+"/.dockerignore")
	excluded := regexp.MustCompile(`(?m)^\*\*/(.+)$`).FindAllStringSubmatch(docker[strings.LastIndex(docker, "\n!"):], -1)
	for _, name := range []string{"kms.keys", "master.key", "master-key.yaml", "volume-keys.json", "tls.key", "ca.pem", "tarn-keys"} {
		if err := exec.Command("git", "-C", dir, "check-ignore", "-q", "pkg/"+name).Run(); err != nil {
			t.Errorf("git does not ignore %s: %v", name, err)
		}
		if !slices.ContainsFunc(excluded, func(m []string) bool { ok, _ := filepath.Match(m[1], name); return ok }) {
			t.Errorf("docker does not ignore %s", name)
		}
	}
}

// Earlier versions of the manual saved the master key in build/release.
func TestMakeCleanKeepsKeys(t *testing.T) {
	dir := t.TempDir()
	key := filepath.Join(dir, "build/release/master-key.yaml")
	makefile, err := filepath.Abs(root + "/Makefile")
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(key), 0o700), os.WriteFile(key, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	clean := func() ([]byte, error) {
		return exec.Command("make", "-C", dir, "-I", filepath.Dir(makefile), "-f", makefile, "clean").CombinedOutput()
	}
	if out, err := clean(); err == nil || os.Remove(key) != nil {
		t.Errorf("the key is gone, or make did not fail: %s", out)
	}
	if out, err := clean(); err != nil {
		t.Errorf("without a key: %v: %s", err, out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left: %v", left, err)
	}
}

func TestEveryKeyProcedureHasATest(t *testing.T) {
	wantTested(t, kmsPage, "kmsPage", commands(t, kmsPage))
}
