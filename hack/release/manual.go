package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const docDir = "/usr/share/doc/tarn"

// manualDirs maps patterns in the repository to directories below docDir.
var manualDirs = map[string]string{
	"CHANGELOG.md":                 ".",
	"SECURITY.md":                  ".",
	"docs/*.md":                    ".",
	"docs/development/*.md":        "development",
	"docs/images/*.png":            "images",
	"docs/examples/*.yaml":         "examples/kubernetes",
	"deploy/samples/*.yaml":        "examples",
	"deploy/firewall/tarn.nft":     "examples",
	"deploy/monitoring/*":          "examples/monitoring",
	"deploy/systemd/README.md":     "systemd",
	"deploy/kubernetes/README.md":  "kubernetes",
	"deploy/helm/tarn/README.md":   "helm",
	"deploy/helm/tarn/values.yaml": "helm",
}

// relativeLink matches a Markdown link to another file, with its text, path and anchor.
var relativeLink = regexp.MustCompile(`\[([^\[\]]*)\]\(([^()\s:#]+)(#[^()\s]*)?\)`)

// addManual adds the manual and its examples to the files of a package.
func addManual(content files) error {
	installed := map[string]string{}
	var sources []string
	for pattern, dir := range manualDirs {
		paths, err := filepath.Glob(pattern)
		if err != nil || len(paths) == 0 {
			return fmt.Errorf("no file matches %s", pattern)
		}
		for _, path := range paths {
			installed[path] = filepath.Join(docDir, dir, filepath.Base(path))
		}
		if strings.Contains(pattern, "*") {
			installed[filepath.Dir(pattern)] = filepath.Join(docDir, dir)
		}
		sources = append(sources, paths...)
	}
	for _, path := range sources {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if filepath.Ext(path) == ".md" {
			text = relink(text, path, installed)
		}
		content[installed[path]] = text
	}
	return nil
}

// relink points the links of a page to the installed files. A link to a file that the package lacks
// becomes text that names the file.
func relink(text []byte, page string, installed map[string]string) []byte {
	return relativeLink.ReplaceAllFunc(text, func(link []byte) []byte {
		parts := relativeLink.FindSubmatch(link)
		target := filepath.Join(filepath.Dir(page), string(parts[2]))
		if path, err := filepath.Rel(filepath.Dir(installed[page]), installed[target]); installed[target] != "" && err == nil {
			return fmt.Appendf(nil, "[%s](%s%s)", parts[1], path, parts[3])
		}
		return fmt.Appendf(nil, "%s (`%s` in Tarn's source)", parts[1], target)
	})
}
