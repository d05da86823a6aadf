package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"go.yaml.in/yaml/v3"
)

var chartVersions = regexp.MustCompile(`(?m)^(version|appVersion):.*$`)

func (r *release) chartName() string { return "tarn-" + r.version + ".tgz" }

// chartFiles returns the Helm chart, whose defaults select the image of this release.
func (r *release) chartFiles() (files, error) {
	list, err := output("git", "-C", "deploy/helm", "ls-files", "tarn", ":!tarn/ci")
	if err != nil {
		return nil, err
	}
	chart := files{}
	for name := range strings.SplitSeq(list, "\n") {
		if chart[name], err = os.ReadFile("deploy/helm/" + name); err != nil {
			return nil, err
		}
	}
	metadata := chartVersions.ReplaceAll(chart["tarn/Chart.yaml"], []byte("${1}: "+r.version))
	chart["tarn/Chart.yaml"] = bytes.ReplaceAll(metadata, []byte(homepage), []byte(r.source))
	chart["tarn/values.yaml"] = bytes.ReplaceAll(chart["tarn/values.yaml"], []byte(defaultImage), []byte(r.image))
	if r.isPublished { // the chart would not pull an image with the default name
		chart["tarn/values.yaml"] = bytes.Replace(chart["tarn/values.yaml"], []byte(`pullPolicy: ""`), []byte("pullPolicy: IfNotPresent"), 1)
	}
	return chart, nil
}

func (r *release) addChart() error {
	chart, err := r.chartFiles()
	if err != nil {
		return err
	}
	archive, err := r.archive(chart, 0o644)
	if err != nil {
		return err
	}
	r.out[r.chartName()], err = compress(archive)
	return err
}

// chartArtifact returns an OCI archive with the packed chart, in the form that `helm push` stores.
func (r *release) chartArtifact() ([]byte, error) {
	chart, err := r.chartFiles()
	if err != nil {
		return nil, err
	}
	var metadata map[string]any
	if err := yaml.Unmarshal(chart["tarn/Chart.yaml"], &metadata); err != nil {
		return nil, err
	}
	layout := files{}
	config, err := addJSON(layout, "application/vnd.cncf.helm.config.v1+json", metadata)
	if err != nil {
		return nil, err
	}
	manifest, err := addJSON(layout, oci.MediaTypeImageManifest, oci.Manifest{
		Versioned: schema, MediaType: oci.MediaTypeImageManifest, Config: config,
		Layers:      []oci.Descriptor{addBlob(layout, "application/vnd.cncf.helm.chart.content.v1.tar+gzip", r.out[r.chartName()])},
		Annotations: map[string]string{oci.AnnotationSource: r.source},
	})
	if err != nil {
		return nil, err
	}
	return r.packLayout(layout, manifest)
}
