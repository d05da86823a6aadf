package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// publish builds the tagged commit, and sends it to the destinations that the environment names.
// The release stays a draft until the last step, so a failed run can be repeated.
func (r *release) publish(version string, only []string, dir string) error {
	registry, registryErr := registryFromEnvironment()
	api, apiErr := githubFromEnvironment()
	if err := errors.Join(registryErr, apiErr); err != nil {
		return err
	}
	if !slices.Contains(only, "image") || !slices.Contains(only, "chart") {
		return errors.New("-only lacks the image or the chart: add both")
	}
	err := r.checkTagged(version)
	if err != nil {
		return err
	}
	if r.source, err = api.homepage(); err != nil {
		return err
	}
	r.image, r.isPublished = registry.image(), true
	notes := fmt.Sprintf("Read the [changelog](%[1]s/CHANGELOG.md), and then [install](%[1]s/docs/install.md) or [upgrade](%[1]s/docs/upgrade.md).\n\n"+
		"- Image: `%[2]s:%[4]s`\n- Chart: `oci://%[3]s --version %[4]s`\n", r.source+"/blob/v"+r.version, r.image, registry.chart(), r.version)
	draft, err := api.draft("v"+r.version, notes)
	if err != nil {
		return err
	}
	if err := r.build(r.version, only, dir); err != nil {
		return err
	}
	if err := api.upload(draft, r.out); err != nil {
		return err
	}
	if err := registry.push(r); err != nil {
		return err
	}
	return api.finish(draft)
}

// checkTagged identifies the release, and fails unless the checkout, its tag and versionFile agree.
func (r *release) checkTagged(version string) error {
	recorded, err := readVersion()
	if err := errors.Join(err, r.identify(version)); err != nil {
		return err
	}
	tag, err := output("git", "tag", "--points-at", "HEAD", "--list", "v"+r.version)
	switch {
	case err != nil:
		return err
	case strings.HasSuffix(recorded, development):
		return fmt.Errorf("%s is a development version: run make set-version", recorded)
	case r.version != recorded:
		return fmt.Errorf("%s has %s instead of %s: run make set-version", versionFile, recorded, r.version)
	case strings.HasSuffix(r.commit, dirty):
		return errors.New("the checkout has uncommitted changes: commit or remove them")
	case tag == "":
		return fmt.Errorf("the commit lacks the tag v%s: create and push it", r.version)
	}
	return nil
}

// required returns a variable of the environment that has no default.
func required(name string) (string, error) {
	value := os.Getenv(name)
	if value == "" {
		return "", fmt.Errorf("%s is not set: see docs/development/release.md", name)
	}
	return value, nil
}
