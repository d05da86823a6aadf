package main

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// image is a container image with one program, statically linked, and optionally a shell.
type image struct {
	name    string   // image reference in the manifests
	program string   // path of the binary
	folder  string   // its directory in the image, such as "usr/bin/", or "" for the root
	links   []string // additional names for the binary
	args    []string // default arguments
	busybox string   // path of a busybox for /bin, if the image needs a shell
	applets []string // its names in /bin
	files   []string // absolute paths of this machine's files, which the image gets at the same paths
}

func base(path string) string { return filepath.Base(path) }

// writeImages writes images into one archive in the format of `docker save`.
func writeImages(path string, images []image) error {
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	defer out.Close() //nolint:errcheck // a successful call checks Close below
	w := tar.NewWriter(out)
	type entry struct {
		Config   string
		RepoTags []string
		Layers   []string
	}
	var index []entry
	for i, one := range images {
		layer, err := one.layer()
		if err != nil {
			return fmt.Errorf("image %s: %w", one.name, err)
		}
		type object = map[string]any
		config, err := json.Marshal(object{
			"architecture": "amd64", "os": "linux",
			"config": object{"Entrypoint": append([]string{"/" + one.folder + base(one.program)}, one.args...), "Env": []string{"PATH=/:/bin", "GODEBUG=asyncpreemptoff=1"}},
			"rootfs": object{"type": "layers", "diff_ids": []string{fmt.Sprintf("sha256:%x", sha256.Sum256(layer))}},
		})
		if err != nil {
			return err
		}
		e := entry{fmt.Sprintf("%d.json", i), []string{one.name}, []string{fmt.Sprintf("%d.tar", i)}}
		index = append(index, e)
		if err := add(w, e.Config, 0o644, config); err != nil {
			return err
		}
		if err := add(w, e.Layers[0], 0o644, layer); err != nil {
			return err
		}
	}
	text, err := json.Marshal(index)
	if err != nil {
		return err
	}
	if err := add(w, "manifest.json", 0o644, text); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	return out.Close()
}

// layer returns the image's only layer, with the program and the directories that a pod
// needs.
func (i image) layer() ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, folder := range []string{"bin/", "dev/", "etc/", "proc/", "sys/"} {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: folder, Mode: 0o755}); err != nil {
			return nil, err
		}
	}
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: "tmp/", Mode: 0o1777}); err != nil {
		return nil, err
	}
	if err := addProgram(w, i.folder, i.program, i.links); err != nil {
		return nil, err
	}
	if i.busybox != "" {
		if err := addProgram(w, "bin/", i.busybox, i.applets); err != nil {
			return nil, err
		}
	}
	for _, path := range i.files {
		if err := addProgram(w, filepath.Dir(path)[1:]+"/", path, nil); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}

// addProgram adds a program and its other names to a folder of a layer.
func addProgram(w *tar.Writer, folder, program string, links []string) error {
	content, err := os.ReadFile(program)
	if err != nil {
		return err
	}
	if err := add(w, folder+base(program), 0o755, content); err != nil {
		return err
	}
	for _, link := range links {
		if link == base(program) {
			continue
		}
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: folder + link, Linkname: base(program)}); err != nil {
			return err
		}
	}
	return nil
}

func add(w *tar.Writer, name string, mode int64, content []byte) error {
	if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(content))}); err != nil {
		return err
	}
	_, err := io.Copy(w, bytes.NewReader(content))
	return err
}
