package main

import (
	"crypto/sha256"
	"fmt"
	"os"
)

const pluginName = "kubectl-tarn"

var pluginSystems = []string{"darwin", "linux", "windows"}

const krewHeader = `apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: tarn
spec:
  version: v%s
  homepage: %s
  shortDescription: Operate the Tarn CSI driver for ZFS
  description: |
    Shows the state of Tarn's volumes, snapshots and backups, explains why a
    claim is not mounted, and restores claims and single files.
  platforms:
`

const krewPlatform = `  - selector:
      matchLabels: {os: %s, arch: %s}
    uri: %s/releases/download/v%s/%s
    sha256: "%x"
    bin: %s
`

// addPlugin adds an archive of the kubectl plugin for each platform, and the krew manifest.
func (r *release) addPlugin() error {
	libraries, err := r.findLibraries(pluginName, pluginSystems...)
	if err != nil {
		return err
	}
	licenseText, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	manifest := fmt.Appendf(nil, krewHeader, r.version, r.source)
	for _, system := range pluginSystems {
		binary := pluginName
		if system == "windows" {
			binary += ".exe"
		}
		for _, arch := range r.arches {
			name := fmt.Sprintf("%s-%s-%s-%s.tar.gz", pluginName, r.version, system, arch)
			if r.out[name], err = r.packPlugin(system, arch, binary, files{"LICENSE": licenseText, noticesName: noticesOf(libraries)}); err != nil {
				return err
			}
			manifest = fmt.Appendf(manifest, krewPlatform, system, arch, r.source, r.version, name, sha256.Sum256(r.out[name]), binary)
		}
	}
	r.out[pluginName+"-"+r.version+"-krew.yaml"] = manifest
	return nil
}

func (r *release) packPlugin(system, arch, binary string, content files) ([]byte, error) {
	path, err := r.compileProgram(pluginName, system, arch)
	if err != nil {
		return nil, err
	}
	if content[binary], err = os.ReadFile(path); err != nil {
		return nil, err
	}
	archive, err := r.archive(content, 0o755)
	if err != nil {
		return nil, err
	}
	return compress(archive)
}
