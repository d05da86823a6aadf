package provider

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	// SecretEntry is the name of the key file in a Kubernetes Secret.
	SecretEntry = "kms.keys"
	// maxSecretBytes exceeds the manifest of the largest Secret.
	maxSecretBytes = 4 << 20
)

var errNoSecret = errors.New("the input is not a Secret: pipe in the output of `kubectl -n tarn get secret tarn-kms-keys -o json`, and use `kubectl exec -i`")

// NewSecret returns the manifest of a Kubernetes Secret with a new key file, and the ID of its key.
//
// The manifest has a random uid. The API server ignores a uid when it creates an object, and
// refuses an update with another uid. So `kubectl apply` and `kubectl replace` cannot overwrite
// existing keys with this manifest.
func NewSecret(name string) (manifest []byte, id string, err error) {
	text, id, err := addKey(header, nil)
	if err != nil {
		return nil, "", err
	}
	manifest, err = json.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": "Opaque",
		"metadata": map[string]string{"name": name, "uid": "create-only-" + rand.Text()},
		"data":     map[string][]byte{SecretEntry: []byte(text)},
	})
	return manifest, id, err
}

// RotateSecret reads the manifest of a Secret as JSON or YAML, and returns the manifest with an
// additional key and the ID of that key. All other fields stay, so resourceVersion makes the API
// server refuse the result if the Secret has changed in the meantime. Errors never quote the input.
func RotateSecret(r io.Reader) (manifest []byte, id string, err error) {
	raw, err := io.ReadAll(io.LimitReader(r, maxSecretBytes+1))
	if err != nil {
		return nil, "", fmt.Errorf("cannot read the Secret: %w", err)
	}
	var all map[string]any
	var known secret
	if len(raw) > maxSecretBytes || yaml.Unmarshal(raw, &all) != nil || yaml.Unmarshal(raw, &known) != nil || known.Kind != "Secret" {
		return nil, "", errNoSecret
	}
	if manager := known.manager(); manager != "" {
		return nil, "", fmt.Errorf("the Secret is managed by %s, which would remove the new key: run `tarn kms rotate` on the file that the Secret comes from", manager)
	}
	text, keys, err := known.keys()
	if err == nil {
		text, id, err = addKey(text, keys)
	}
	if err != nil {
		return nil, "", fmt.Errorf("cannot add a key to the entry %s of the Secret: %w", SecretEntry, err)
	}
	known.Data[SecretEntry] = base64.StdEncoding.EncodeToString([]byte(text))
	all["data"] = known.Data
	if manifest, err = json.Marshal(all); err != nil {
		return nil, "", errNoSecret
	}
	return manifest, id, nil
}

// secret holds the fields of a Secret that a rotation depends on.
type secret struct {
	Kind     string
	Metadata struct {
		Labels, Annotations map[string]string
		OwnerReferences     []any `yaml:"ownerReferences"`
	}
	Data map[string]string
}

// manager names the tool that restores the Secret from another source, or returns "".
func (s secret) manager() string {
	switch m := s.Metadata; {
	case len(m.OwnerReferences) > 0:
		return "the object in its ownerReferences"
	case m.Labels["kustomize.toolkit.fluxcd.io/name"] != "":
		return "Flux"
	case m.Annotations["argocd.argoproj.io/tracking-id"] != "", m.Labels["argocd.argoproj.io/instance"] != "":
		return "Argo CD"
	case m.Annotations["meta.helm.sh/release-name"] != "":
		return "Helm"
	}
	return ""
}

// keys returns the Secret's key file. It fails unless the file has a key, because a rotation
// must never look successful after the keys were lost.
func (s secret) keys() (text string, keys []key, err error) {
	raw, err := base64.StdEncoding.DecodeString(s.Data[SecretEntry])
	if err != nil {
		return "", nil, err
	}
	text = strings.TrimPrefix(string(raw), "\ufeff")
	if keys, err = parseKeys(text); err == nil && len(keys) == 0 {
		err = errors.New("it is missing or has no key: restore the Secret from a backup")
	}
	return text, keys, err
}
