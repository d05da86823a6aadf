package main

import (
	"encoding/json"
	"os"

	"github.com/opencontainers/go-digest"
	"github.com/opencontainers/image-spec/specs-go"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// defaultImage is the image's name in the checkout, and in a release that is not published.
const defaultImage = "ghcr.io/tarn-csi/tarn"

var schema = specs.Versioned{SchemaVersion: 2}

// addImage packs the image of the Dockerfile, with the licenses, for all architectures into an OCI archive.
func (r *release) addImage() error {
	layout := files{}
	index := oci.Index{Versioned: schema, MediaType: oci.MediaTypeImageIndex}
	for _, arch := range r.arches {
		manifest, err := r.addPlatform(layout, arch)
		if err != nil {
			return err
		}
		index.Manifests = append(index.Manifests, manifest)
	}
	image, err := addJSON(layout, index.MediaType, index)
	if err != nil {
		return err
	}
	image.Annotations = map[string]string{"io.containerd.image.name": r.image + ":" + r.version, oci.AnnotationRefName: r.version}
	r.out[r.imageName()], err = r.packLayout(layout, image)
	return err
}

func (r *release) imageName() string { return "tarn-" + r.version + ".oci.tar" }

// packLayout returns an OCI archive of the blobs in layout, with one entry.
func (r *release) packLayout(layout files, entry oci.Descriptor) ([]byte, error) {
	index, err := json.Marshal(oci.Index{Versioned: schema, MediaType: oci.MediaTypeImageIndex, Manifests: []oci.Descriptor{entry}})
	if err != nil {
		return nil, err
	}
	layout[oci.ImageIndexFile], layout[oci.ImageLayoutFile] = index, []byte(`{"imageLayoutVersion":"1.0.0"}`)
	return r.archive(layout, 0o644)
}

// addPlatform adds the layers, configuration and manifest of one architecture to the layout.
func (r *release) addPlatform(layout files, arch string) (oci.Descriptor, error) {
	text, err := os.ReadFile("LICENSE")
	if err != nil {
		return oci.Descriptor{}, err
	}
	var layers []oci.Descriptor
	var diffIDs []digest.Digest
	for _, l := range []struct {
		content files
		mode    int64
	}{
		{files{"tarn": r.out[r.binaryName(arch)]}, 0o755},
		{files{"LICENSE": text, noticesName: r.notices()}, 0o644},
	} {
		layer, err := r.archive(l.content, l.mode)
		if err != nil {
			return oci.Descriptor{}, err
		}
		compressed, err := compress(layer)
		if err != nil {
			return oci.Descriptor{}, err
		}
		layers, diffIDs = append(layers, addBlob(layout, oci.MediaTypeImageLayerGzip, compressed)), append(diffIDs, digest.FromBytes(layer))
	}
	platform := oci.Platform{OS: "linux", Architecture: arch}
	config, err := addJSON(layout, oci.MediaTypeImageConfig, oci.Image{
		Created:  &r.time,
		Platform: platform,
		RootFS:   oci.RootFS{Type: "layers", DiffIDs: diffIDs},
		Config: oci.ImageConfig{Entrypoint: []string{"/tarn"}, Cmd: []string{"serve"}, Labels: map[string]string{
			oci.AnnotationTitle: "Tarn", oci.AnnotationDescription: summary, oci.AnnotationSource: r.source,
			oci.AnnotationLicenses: license, oci.AnnotationVersion: r.version, oci.AnnotationRevision: r.commit,
		}},
	})
	if err != nil {
		return oci.Descriptor{}, err
	}
	manifest, err := addJSON(layout, oci.MediaTypeImageManifest, oci.Manifest{
		Versioned: schema, MediaType: oci.MediaTypeImageManifest, Config: config, Layers: layers,
	})
	manifest.Platform = &platform
	return manifest, err
}

func addJSON(layout files, mediaType string, value any) (oci.Descriptor, error) {
	content, err := json.Marshal(value)
	return addBlob(layout, mediaType, content), err
}

func addBlob(layout files, mediaType string, content []byte) oci.Descriptor {
	sum := digest.FromBytes(content)
	layout["blobs/sha256/"+sum.Encoded()] = content
	return oci.Descriptor{MediaType: mediaType, Digest: sum, Size: int64(len(content))}
}
