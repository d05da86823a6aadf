package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The test supplies the binaries, because six cross-compilations take minutes.
func TestKrewManifestMatchesTheArchives(t *testing.T) {
	t.Chdir("../..")
	r, dir := newRelease("amd64", "arm64"), t.TempDir()
	r.version, r.work = testVersion, t.TempDir()
	for _, system := range pluginSystems {
		for _, arch := range r.arches {
			if err := os.WriteFile(path.Join(r.work, pluginName+"-"+system+"-"+arch), []byte(system+arch), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := r.addPlugin(); err != nil {
		t.Fatal(err)
	}
	if err := r.write(dir); err != nil {
		t.Fatal(err)
	}
	var manifest struct {
		Spec struct {
			Platforms []struct {
				Selector         map[string]struct{ OS, Arch string }
				URI, SHA256, Bin string
			}
		}
	}
	if err := yaml.Unmarshal(r.out[pluginName+"-"+testVersion+"-krew.yaml"], &manifest); err != nil || len(manifest.Spec.Platforms) != 6 {
		t.Fatalf("%+v: %v", manifest, err)
	}
	for _, p := range manifest.Spec.Platforms {
		file, labels := path.Join(dir, path.Base(p.URI)), p.Selector["matchLabels"]
		if fmt.Sprintf("%x", sha256.Sum256([]byte(mustRead(t, file)))) != p.SHA256 || mustRun(t, "tar", "-xOf", file, p.Bin) != labels.OS+labels.Arch {
			t.Errorf("%+v does not match its archive", p)
		}
		if notices := mustRun(t, "tar", "-xOf", file, noticesName); !strings.Contains(notices, "x/term") || strings.Contains(notices, "grpc") {
			t.Errorf("%s has the notices of another program", file)
		}
	}
}
