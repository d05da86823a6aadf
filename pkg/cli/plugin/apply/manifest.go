// Package apply creates the PersistentVolumes and claims that a clone or a restore has printed.
// It never changes or deletes an object.
package apply

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// manifest has all fields that Tarn prints for a PersistentVolume or a claim. Any other field is refused,
// because the user's rights would otherwise create whatever a pod prints, such as a hostPath volume.
type manifest struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Metadata   struct {
		Name        string
		Namespace   string            `yaml:",omitempty"`
		Annotations map[string]string `yaml:",omitempty"`
	}
	Spec struct {
		Class         string         `yaml:"storageClassName"`
		AccessModes   []string       `yaml:"accessModes"`
		VolumeMode    string         `yaml:"volumeMode"`
		VolumeName    string         `yaml:"volumeName,omitempty"`
		Resources     map[string]any `yaml:",omitempty"`
		Capacity      map[string]any `yaml:",omitempty"`
		ReclaimPolicy string         `yaml:"persistentVolumeReclaimPolicy,omitempty"`
		NodeAffinity  map[string]any `yaml:"nodeAffinity,omitempty"`
		ClaimRef      struct {
			APIVersion            string `yaml:"apiVersion"`
			Kind, Namespace, Name string
		} `yaml:"claimRef,omitempty"`
		CSI struct {
			Driver     string
			Handle     string            `yaml:"volumeHandle"`
			FSType     string            `yaml:"fsType,omitempty"`
			Attributes map[string]string `yaml:"volumeAttributes"`
		} `yaml:",omitempty"`
	}
}

// pair is a PersistentVolume and its claim, which can be nil.
type pair struct{ volume, claim *manifest }

// Validate returns an error unless text holds only PersistentVolumes of a driver, followed by their claims.
func Validate(text []byte, driver string) error {
	_, err := parse(text, driver)
	return err
}

func parse(text []byte, driver string) (pairs []pair, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	for {
		m := &manifest{}
		if err := decoder.Decode(m); errors.Is(err, io.EOF) {
			return pairs, nil
		} else if err != nil {
			return nil, fmt.Errorf("cannot accept the pod's manifests: %w", err)
		}
		owner := slices.IndexFunc(pairs, func(p pair) bool {
			ref := p.volume.Spec.ClaimRef
			return p.claim == nil && p.volume.Metadata.Name == m.Spec.VolumeName && ref.Namespace == m.Metadata.Namespace && ref.Name == m.Metadata.Name
		})
		switch isValid := m.APIVersion == "v1" && volume.ValidSubdomain(m.Metadata.Name); {
		case isValid && m.Kind == "PersistentVolume" && m.Spec.CSI.Driver == driver && m.Spec.ReclaimPolicy == "Retain":
			pairs = append(pairs, pair{volume: m})
		case isValid && m.Kind == "PersistentVolumeClaim" && owner >= 0:
			pairs[owner].claim = m
		default:
			return nil, fmt.Errorf("cannot accept the pod's manifests: %s %q is neither a volume of %s nor its claim", m.Kind, m.Metadata.Name, driver)
		}
	}
}
