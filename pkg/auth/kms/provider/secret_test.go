package provider

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

type parsedSecret struct {
	Metadata map[string]any
	Data     map[string][]byte
}

func parseSecret(t testing.TB, manifest []byte) (s parsedSecret, keys []key) {
	t.Helper()
	if err := json.Unmarshal(manifest, &s); err != nil {
		t.Fatal(err)
	}
	keys, err := parseKeys(string(s.Data[SecretEntry]))
	if err != nil {
		t.Fatal(err)
	}
	return s, keys
}

func secretWith(metadata, keyFile string) string {
	return fmt.Sprintf("kind: Secret\nmetadata: {%s}\ndata: {other: YQ==, kms.keys: %q}", metadata, base64.StdEncoding.EncodeToString([]byte(keyFile)))
}

func TestNewSecretsShareNeitherKeyNorUID(t *testing.T) {
	seen := map[any]bool{nil: true}
	for range 2 {
		manifest, id, err := NewSecret("123")
		if err != nil {
			t.Fatal(err)
		}
		s, keys := parseSecret(t, manifest)
		if len(keys) != 1 || keys[0].id() != id || s.Metadata["name"] != "123" || seen[id] || seen[s.Metadata["uid"]] {
			t.Errorf("got %s with the id %s", manifest, id)
		}
		seen[id], seen[s.Metadata["uid"]] = true, true
	}
}

func TestRotateSecretOnlyAddsAKey(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		text, count := "", 1+random.IntN(5)
		for range count {
			k := key{number: random.Uint64N(9)}
			k.secret[0] = byte(random.Uint32())
			text += []string{"", "# note\r\n", "\n"}[random.IntN(3)] + k.line()
		}
		text = text[:len(text)-random.IntN(2)]
		manifest := []byte(secretWith(`resourceVersion: "7", labels: {a: "1"}, creationTimestamp: "2026-01-01T00:00:00Z"`, text))
		want := map[string]any{"resourceVersion": "7", "labels": map[string]any{"a": "1"}, "creationTimestamp": "2026-01-01T00:00:00Z"}
		for added := 1; added <= 2; added++ { // the second round reads JSON
			var id string
			var err error
			if manifest, id, err = RotateSecret(bytes.NewReader(manifest)); err != nil {
				t.Fatal(err)
			}
			s, keys := parseSecret(t, manifest)
			if len(keys) != count+added || keys[0].id() != id || !strings.HasPrefix(string(s.Data[SecretEntry]), text) ||
				string(s.Data["other"]) != "a" || !reflect.DeepEqual(s.Metadata, want) {
				t.Fatalf("%q became %s", text, manifest)
			}
		}
	}
}

func TestRotateSecretRefusesToLoseKeys(t *testing.T) {
	line := key{number: 1}.line()
	for input, want := range map[string]string{
		"":                              "not a Secret",
		line:                            "not a Secret",
		`{"kind": "Secret", "data": {"`: "not a Secret",
		`{"kind": "List", "items": []}`: "not a Secret",
		secretWith("", line) + strings.Repeat("\n", maxSecretBytes): "not a Secret",

		"kind: Secret":                          "has no key",
		secretWith("", header):                  "has no key",
		secretWith("", "2"+line[1:]):            "does not match its ID",
		"kind: Secret\ndata: {kms.keys: '1-a'}": "base64",

		secretWith("ownerReferences: [{kind: SealedSecret}]", line):          "ownerReferences",
		secretWith("labels: {kustomize.toolkit.fluxcd.io/name: a}", line):    "Flux",
		secretWith("annotations: {argocd.argoproj.io/tracking-id: a}", line): "Argo CD",
		secretWith("labels: {argocd.argoproj.io/instance: a}", line):         "Argo CD",
		secretWith("annotations: {meta.helm.sh/release-name: a}", line):      "Helm",
	} {
		manifest, _, err := RotateSecret(strings.NewReader(input))
		if manifest != nil || err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "0000") {
			t.Errorf("%.200q: got %s, %v; want %q", input, manifest, err, want)
		}
	}
}

func FuzzRotateSecret(f *testing.F) {
	f.Add(secretWith("name: a", key{number: 1}.line()))
	f.Add(`{"kind": "Secret", "data": {"kms.keys": null}}`)
	f.Fuzz(func(t *testing.T, input string) {
		manifest, id, err := RotateSecret(strings.NewReader(input))
		if err != nil {
			return
		}
		var fields map[string]json.RawMessage
		var data map[string]string
		if json.Unmarshal(manifest, &fields) != nil || json.Unmarshal(fields["data"], &data) != nil {
			t.Fatalf("%q became %s", input, manifest)
		}
		if _, keys, err := (secret{Data: data}).keys(); err != nil || len(keys) < 2 || keys[0].id() != id {
			t.Errorf("%q became %s: %v", input, manifest, err)
		}
	})
}
