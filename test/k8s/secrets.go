package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// encryptionConfig has no identity provider, so the API server cannot fall back to plain text.
const encryptionConfig = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - kms: {apiVersion: v2, name: tarn, endpoint: %q, timeout: 30s}
`

// startKMS starts Tarn's KMS provider and writes the API server's configuration for it.
func (c *cluster) startKMS(ctx context.Context) (string, error) {
	if err := c.rotateKMS(ctx); err != nil {
		return "", err
	}
	// A socket's path has at most 107 bytes. Both processes run in the repository's root, so
	// this path is short wherever the repository is.
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	socket, err := filepath.Rel(root, c.path("kms.sock"))
	if err != nil {
		return "", err
	}
	endpoint := "unix:///proc/self/cwd/" + socket
	if err := os.WriteFile(c.path("encryption.yaml"), fmt.Appendf(nil, encryptionConfig, endpoint), 0o600); err != nil {
		return "", err
	}
	return "key " + c.keyID, c.daemon("kms", "bin/tarn", "kms", "serve", "--endpoint", endpoint, "--key-file", c.path("kms.keys"))
}

// rotateKMS adds a key to the provider's file and sets c.keyID.
func (c *cluster) rotateKMS(ctx context.Context) error {
	out, err := c.output(ctx, "bin/tarn", "kms", "rotate", "--key-file", c.path("kms.keys"))
	if c.keyID = regexp.MustCompile(`\d+-[0-9a-f]{16}`).FindString(out); err == nil && c.keyID == "" {
		return fmt.Errorf("tarn kms rotate printed no key id: %q", out)
	}
	return err
}

// encryptsSecrets checks that etcd holds Secrets only in encrypted form, before and after a
// key rotation.
func (c *cluster) encryptsSecrets(ctx context.Context) error {
	before, after := rand.Text(), rand.Text()
	return c.acts(ctx,
		act{"etcd holds no Secret in plain text", func(ctx context.Context) (string, error) {
			return c.storesEncrypted(ctx, "before-rotation", before)
		}},
		act{"Secrets use the new key after a rotation", func(ctx context.Context) (string, error) {
			if err := c.rotateKMS(ctx); err != nil {
				return "", err
			}
			found, err := c.storesEncrypted(ctx, "after-rotation", after)
			return found, errors.Join(err, c.secretHas(ctx, "before-rotation", before))
		}},
	)
}

// storesEncrypted stores a Secret under the current key and searches etcd's files for its
// text. A ConfigMap that is written afterwards proves that the search finds plain text.
func (c *cluster) storesEncrypted(ctx context.Context, name, text string) (string, error) {
	if _, err := c.kubectl(ctx, "create", "secret", "generic", name, "--from-literal=text="+text); err != nil {
		return "", err
	}
	control := rand.Text()
	// The API server notices a new key within about a minute, and uses it for the next write.
	err := until(ctx, func(ctx context.Context) error {
		if _, err := c.kubectl(ctx, "annotate", "--overwrite", "secret", name, "write="+rand.Text()); err != nil {
			return err
		}
		value, err := etcdValue(ctx, "/registry/secrets/default/"+name)
		if err == nil && (!strings.HasPrefix(value, "k8s:enc:kms:v2:tarn:") || !strings.Contains(value, c.keyID)) {
			return fmt.Errorf("the Secret is not encrypted with the key %s: %q", c.keyID, value)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	if _, err := c.kubectl(ctx, "create", "configmap", name, "--from-literal=text="+control); err != nil {
		return "", err
	}
	var disk []byte
	err = until(ctx, func(context.Context) (err error) {
		if disk, err = readTree(c.path("etcd")); err == nil && !bytes.Contains(disk, []byte(control)) {
			return errors.New("the text of the ConfigMap is not in etcd's files")
		}
		return err
	})
	if err != nil {
		return "", err
	}
	if bytes.Contains(disk, []byte(text)) || bytes.Contains(disk, base64.StdEncoding.AppendEncode(nil, []byte(text))) {
		return "", errors.New("the text of the Secret is in etcd's files")
	}
	return "key " + c.keyID + "; a ConfigMap's text is found", c.secretHas(ctx, name, text)
}

func (c *cluster) secretHas(ctx context.Context, name, text string) error {
	got, err := c.kubectl(ctx, "get", "secret", name, "-o", "go-template={{.data.text | base64decode}}")
	if err == nil && got != text {
		return fmt.Errorf("the Secret %s contains %q, want %q", name, got, text)
	}
	return err
}

// etcdValue reads a key through etcd's JSON gateway.
func etcdValue(ctx context.Context, key string) (string, error) {
	body := fmt.Sprintf(`{"key": %q}`, base64.StdEncoding.EncodeToString([]byte(key)))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, etcdURL+"/v3/kv/range", strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close() //nolint:errcheck // the body is only read
	var answer struct{ Kvs []struct{ Value []byte } }
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return "", err
	}
	if len(answer.Kvs) != 1 {
		return "", fmt.Errorf("etcd returned %s and %d values for %s", response.Status, len(answer.Kvs), key)
	}
	return string(answer.Kvs[0].Value), nil
}

// readTree returns the content of all regular files below dir, without their preallocated ends. It follows no links.
func readTree(dir string) (all []byte, err error) {
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		all = append(all, bytes.TrimRight(content, "\x00")...)
		return err
	})
	return all, err
}
