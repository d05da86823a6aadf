package main

import (
	"debug/buildinfo"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

const testVersion = "1.2.0-rc-1"

func mustRun(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := output(program, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func mustRead(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestRelease(t *testing.T) {
	t.Chdir("../..")
	dir, unpacked := t.TempDir(), t.TempDir()
	r := newRelease("amd64")
	if err := r.build(testVersion, []string{"deb", "rpm", "image", "sbom"}, dir); err != nil {
		t.Fatal(err)
	}
	prefix, deb := dir+"/tarn-"+testVersion, dir+"/tarn_"+testVersion+"_amd64.deb"
	mustRun(t, "dpkg-deb", "--extract", deb, unpacked)

	t.Run("lintian", func(t *testing.T) {
		mustRun(t, "lintian", "--fail-on", "error", "--suppress-tags", "statically-linked-binary", deb)
	})
	mustRun(t, "gzip", "--test", unpacked+"/usr/share/man/man5/tarn.yaml.5.gz")
	t.Run("agent", func(t *testing.T) {
		agent := unpacked + agentDir + "/pool"
		if info, err := os.Stat(agent); err != nil || info.Mode().Perm() != 0o755 || !strings.Contains(mustRead(t, agent), "exec "+program+" ha agent") {
			t.Errorf("the resource agent cannot run the package's program: %v, %v", info, err)
		}
	})
	t.Run("isolation", func(t *testing.T) {
		unit := mustRead(t, unpacked+"/usr/lib/systemd/system/multi-user.target.wants/tarn-isolation.service")
		if !strings.Contains(unit, "ExecStart="+program+" restore-isolation ") {
			t.Errorf("a boot does not run the package's program:\n%s", unit)
		}
	})
	t.Run("links", func(t *testing.T) { checkLinks(t, unpacked+docDir) })
	t.Run("licenses", func(t *testing.T) { checkLicenses(t, prefix) })
	t.Run("notices", func(t *testing.T) {
		image := t.TempDir()
		mustRun(t, "skopeo", "--override-arch", "amd64", "copy", "-q", "oci-archive:"+prefix+".oci.tar", "dir:"+image)
		layer := mustRun(t, "skopeo", "inspect", "--format", "{{index .Layers 1}}", "dir:"+image)
		mustRun(t, "tar", "-xf", image+"/"+strings.TrimPrefix(layer, "sha256:"), "-C", image)
		for _, place := range []string{unpacked + docDir, image} {
			if mustRead(t, place+"/"+noticesName) != mustRead(t, prefix+"-notices.txt") {
				t.Errorf("%s has other notices", place)
			}
		}
	})
}

func checkLinks(t *testing.T, dir string) {
	link, found := regexp.MustCompile(`\]\(([^)#]+)`), 0
	err := filepath.WalkDir(dir, func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		for _, m := range link.FindAllStringSubmatch(mustRead(t, page), -1) {
			if strings.HasPrefix(m[1], "https://") {
				continue
			}
			found++
			if _, err := os.Stat(filepath.Join(filepath.Dir(page), m[1])); err != nil {
				t.Errorf("%s has a dead link to %s", strings.TrimPrefix(page, dir), m[1])
			}
		}
		return nil
	})
	if err != nil || found < 100 {
		t.Errorf("%d links were found: %v", found, err)
	}
}

// checkLicenses compares the SBOM and the notices with the modules that the binary records.
func checkLicenses(t *testing.T, prefix string) {
	var bom cdx.BOM
	if err := json.Unmarshal([]byte(mustRead(t, prefix+".cdx.json")), &bom); err != nil {
		t.Fatal(err)
	}
	licenses := map[string][]string{}
	var listed []string
	for _, c := range *bom.Components {
		listed = append(listed, c.Name+" "+c.Version)
		if c.Licenses == nil {
			t.Fatalf("%s has no license", c.Name)
		}
		for _, l := range *c.Licenses {
			licenses[c.Name] = append(licenses[c.Name], l.License.ID)
		}
	}
	info, err := buildinfo.ReadFile(prefix + "-linux-amd64")
	if err != nil {
		t.Fatal(err)
	}
	linked := []string{"stdlib " + strings.TrimPrefix(info.GoVersion, "go")}
	for _, m := range info.Deps {
		linked = append(linked, m.Path+" "+m.Version)
	}
	if slices.Sort(linked); !slices.Equal(listed, linked) {
		t.Errorf("the SBOM has\n%q\nand the binary has\n%q", listed, linked)
	}
	for path, want := range map[string]string{
		"stdlib": "BSD-3-Clause", "google.golang.org/grpc": "Apache-2.0", "github.com/sirupsen/logrus": "MIT", "go.yaml.in/yaml/v3": "Apache-2.0 MIT",
	} {
		if got := strings.Join(licenses[path], " "); got != want {
			t.Errorf("%s has the licenses %q, want %q", path, got, want)
		}
	}
	notices := mustRead(t, prefix+"-notices.txt")
	for _, part := range append(linked, "Copyright (c) 2014 Simon Eskildsen", ": NOTICE") {
		if !strings.Contains(notices, part) {
			t.Errorf("the notices lack %q", part)
		}
	}
}

func TestLibraryWithoutALicenseStopsTheRelease(t *testing.T) {
	l := library{path: "example.com/a", legal: files{"LICENSE": []byte("All rights reserved. Unlike https://opensource.org/licenses/MIT.")}}
	if err := l.identifyLicenses(); err == nil {
		t.Errorf("got the licenses %q", l.licenses)
	}
}

func TestLinksFollowTheirFiles(t *testing.T) {
	installed := map[string]string{"docs/a.md": "/doc/a.md", "deploy/b/README.md": "/doc/b/README.md"}
	const same = " [c](#here) [d](https://example.com/d.md) list[0]"
	got := relink([]byte("[`b`](../deploy/b/README.md#x) [two\nlines](../pkg/a.go)"+same), "docs/a.md", installed)
	if want := "[`b`](b/README.md#x) two\nlines (`pkg/a.go` in Tarn's source)" + same; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
