package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	nfpmfiles "github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

const (
	program = "/usr/bin/tarn"
	// agentDir is where Pacemaker finds the resource agents of the provider "tarn".
	agentDir = "/usr/lib/ocf/resource.d/tarn"
)

// format describes a package format and the conventions of its distributions.
type format struct {
	packager nfpm.Packager
	fileName string // a format string for the version and the architecture
	zshDir   string
	legal    files // the license and other files that the distributions require
	// recommends are not required, because a host may be only a node, or serve only one protocol.
	recommends []string
}

func (r *release) addDebs() error {
	legal, err := r.debianFiles()
	if err != nil {
		return err
	}
	return r.addPackages(format{deb.Default, "tarn_%s_%s.deb", "vendor-completions", legal,
		[]string{"zfsutils-linux", "nfs-kernel-server", "nfs-common", "open-iscsi", "e2fsprogs", "xfsprogs", "dmsetup", "kmod", "udev"}})
}

func (r *release) addRPMs() error {
	text, err := os.ReadFile("LICENSE")
	if err != nil {
		return err
	}
	return r.addPackages(format{rpm.DefaultRPM, "tarn-%s.%s.rpm", "site-functions", files{docDir + "/copyright": text},
		[]string{"zfs", "nfs-utils", "iscsi-initiator-utils", "e2fsprogs", "xfsprogs", "device-mapper", "kmod", "systemd-udev"}})
}

// packageVersion splits the version. Package managers do not allow "-" in its second part.
func (r *release) packageVersion() (version, prerelease string) {
	version, prerelease, _ = strings.Cut(r.version, "-")
	return version, strings.ReplaceAll(prerelease, "-", ".")
}

func (r *release) addPackages(f format) error {
	content, err := r.packageFiles(f)
	if err != nil {
		return err
	}
	version, prerelease := r.packageVersion()
	for _, arch := range r.arches {
		content[program] = r.out[r.binaryName(arch)]
		info := nfpm.WithDefaults(&nfpm.Info{
			Name: "tarn", Arch: arch, Version: version, Prerelease: prerelease, MTime: r.time,
			Section: "admin", Maintainer: maintainer, Homepage: r.source, License: license,
			Description: summary + "\nTarn creates volumes in ZFS pools and serves them to Kubernetes and other\ncontainer orchestrators.",
		})
		info.Recommends = f.recommends
		info.RPM.BuildHost = "localhost"
		info.Scripts = nfpm.Scripts{
			PreInstall: "deploy/package/preinstall", PostInstall: "deploy/package/postinstall", PreRemove: "deploy/package/preremove", PostRemove: "deploy/package/postremove",
		}
		if info.Contents, err = r.stage(content); err != nil {
			return err
		}
		var b bytes.Buffer
		if err := f.packager.Package(info, &b); err != nil {
			return err
		}
		r.out[fmt.Sprintf(f.fileName, r.version, info.Arch)] = b.Bytes() // Package has translated the architecture
	}
	return nil
}

// packageFiles returns the files that are the same for all architectures, by installed path.
func (r *release) packageFiles(f format) (files, error) {
	tarn, err := r.compile(runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return nil, err
	}
	if _, err := output("env", "TZ=UTC", fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix()), tarn, "man", r.work); err != nil {
		return nil, err
	}
	page, err := configPage(r.version, r.time)
	if err != nil {
		return nil, err
	}
	content := maps.Clone(f.legal)
	if content["/usr/share/man/man5/tarn.yaml.5.gz"], err = compress(page); err != nil {
		return nil, err
	}
	content[docDir+"/"+noticesName] = r.notices()
	for shell, path := range map[string]string{
		"bash": "bash-completion/completions/tarn", "fish": "fish/vendor_completions.d/tarn.fish", "zsh": "zsh/" + f.zshDir + "/_tarn",
	} {
		script, err := output(tarn, "completion", shell)
		if err != nil {
			return nil, err
		}
		content["/usr/share/"+path] = []byte(script + "\n")
	}
	for pattern, dir := range map[string]string{
		"deploy/ocf/*":             agentDir,
		"deploy/package/tarn.yaml": "/etc/tarn",
		"deploy/*/*.service":       "/usr/lib/systemd/system",
		r.work + "/*.8":            "/usr/share/man/man8",
	} {
		if err := install(content, pattern, dir); err != nil {
			return nil, err
		}
	}
	return content, addManual(content)
}

// install adds the files that match a pattern to a directory of the package.
func install(content files, pattern, dir string) error {
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		return fmt.Errorf("no file matches %s", pattern)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		switch filepath.Ext(path) {
		case ".service", "": // the units and the agent in the repository are for manual installations
			text = bytes.ReplaceAll(text, []byte("/usr/local/bin/tarn"), []byte(program))
		case ".8":
			path += ".gz"
			if text, err = compress(text); err != nil {
				return err
			}
		}
		content[filepath.Join(dir, filepath.Base(path))] = text
	}
	return nil
}

// stage writes the files to disk, where nfpm reads them, and returns their entries.
func (r *release) stage(content files) (nfpmfiles.Contents, error) {
	var list nfpmfiles.Contents
	dirs := []string{"/etc/tarn", agentDir}
	for _, dir := range manualDirs {
		dirs = append(dirs, filepath.Join(docDir, dir))
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		list = append(list, &nfpmfiles.Content{Destination: dir, Type: nfpmfiles.TypeDir})
	}
	// This unit is always enabled, because it does nothing unless Tarn has isolated pods before the boot.
	list = append(list, &nfpmfiles.Content{
		Source: "../tarn-isolation.service", Destination: "/usr/lib/systemd/system/multi-user.target.wants/tarn-isolation.service",
		Type: nfpmfiles.TypeSymlink, FileInfo: &nfpmfiles.ContentFileInfo{MTime: r.time},
	})
	for i, path := range content.names() {
		entry := &nfpmfiles.Content{
			Source: filepath.Join(r.work, fmt.Sprint("file-", i)), Destination: path,
			FileInfo: &nfpmfiles.ContentFileInfo{Mode: 0o644, MTime: r.time},
		}
		if path == program || filepath.Dir(path) == agentDir {
			entry.FileInfo.Mode = 0o755
		}
		if strings.HasPrefix(path, "/etc/") {
			entry.Type = nfpmfiles.TypeConfigNoReplace
		}
		if err := os.WriteFile(entry.Source, content[path], 0o600); err != nil {
			return nil, err
		}
		list = append(list, entry)
	}
	return list, nil
}
