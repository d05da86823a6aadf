package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKMSSecretHoldsAKeyFile(t *testing.T) {
	run := func(input []byte, args ...string) ([]byte, error) {
		cmd := command(t, append([]string{"kms"}, args...)...)
		cmd.Stdin = bytes.NewReader(input)
		return cmd.Output()
	}
	for _, args := range [][]string{{"rotate-secret"}, {"create-secret", "--name", "A b"}} {
		if out, err := run(nil, args...); err == nil || len(out) > 0 {
			t.Errorf("%q printed %q, %v", args, out, err)
		}
	}
	manifest, err := run(nil, "create-secret")
	if err != nil {
		t.Fatal(err)
	}
	if manifest, err = run(manifest, "rotate-secret"); err != nil {
		t.Fatal(err)
	}
	var secret struct {
		Metadata struct{ Name string }
		Data     map[string][]byte
	}
	if err := json.Unmarshal(manifest, &secret); err != nil || secret.Metadata.Name != "tarn-kms-keys" {
		t.Fatalf("%s: %v", manifest, err)
	}
	keyFile := filepath.Join(t.TempDir(), "kms.keys")
	if err := os.WriteFile(keyFile, secret.Data["kms.keys"], 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := run(nil, "rotate", "--key-file", keyFile); !strings.Contains(string(out), "Added the key 3-") {
		t.Errorf("the file does not have two keys: %s, %v", out, err)
	}
}
