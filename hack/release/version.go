package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"golang.org/x/mod/semver"
)

const (
	versionFile = "pkg/base/version/VERSION"
	// development ends the version of the commits between two releases.
	development = "-dev"
	// dirty ends the commit of a checkout with uncommitted changes.
	dirty = "-dirty"
)

// identify sets the commit, the time and the version. An empty version is read from versionFile.
func (r *release) identify(version string) error {
	head, err := output("git", "log", "-1", "--no-show-signature", "--format=%H %ct")
	if err != nil {
		return err
	}
	var seconds int64
	if _, err := fmt.Sscan(head, &r.commit, &seconds); err != nil {
		return fmt.Errorf("cannot read the commit from %q: %w", head, err)
	}
	r.commit, r.time = r.commit[:12], time.Unix(seconds, 0).UTC()
	if version == "" {
		if version, err = readVersion(); err != nil {
			return err
		}
		version = r.distinct(version)
	}
	if r.version, err = parseVersion(version); err != nil {
		return err
	}
	changes, err := output("git", "status", "--porcelain")
	if changes != "" {
		r.commit += dirty
	}
	return err
}

// distinct adds the time and the commit to a development version. Package managers and nodes
// would otherwise keep the build of an earlier commit.
func (r *release) distinct(version string) string {
	if !strings.HasSuffix(version, development) {
		return version
	}
	return version + "." + r.time.Format("20060102150405") + "-" + r.commit
}

func readVersion() (string, error) {
	text, err := os.ReadFile(versionFile)
	return strings.TrimSpace(string(text)), err
}

// parseVersion returns a semantic version without "v".
func parseVersion(text string) (string, error) {
	version := strings.TrimPrefix(text, "v")
	if semver.Canonical("v"+version) != "v"+version {
		return "", fmt.Errorf("the version %q is invalid: use a form such as VERSION=1.2.0 or VERSION=1.2.0-rc.1", text)
	}
	return version, nil
}

var (
	chartVersion = regexp.MustCompile(`(?m)^(version: ).*$`)
	imageTag     = regexp.MustCompile(`(?m)(^appVersion: |` + regexp.QuoteMeta(defaultImage) + `(?::|, newTag: ))[\w.-]+`)
)

// setVersion writes the version to versionFile, and to the chart and the manifests, which cannot read that file.
func setVersion(text string) error {
	version, err := parseVersion(text)
	if err != nil {
		return err
	}
	tag := version
	if strings.HasSuffix(version, development) {
		tag = "dev"
	}
	paths, err := output("git", "grep", "-lF", "-e", defaultImage, "-e", "appVersion:", "--", "deploy/*.yaml")
	if err != nil {
		return err
	}
	for path := range strings.SplitSeq(paths, "\n") {
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		content = imageTag.ReplaceAll(chartVersion.ReplaceAll(content, []byte("${1}"+version)), []byte("${1}"+tag))
		if err := os.WriteFile(path, content, 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile(versionFile, []byte(version+"\n"), 0o644)
}
