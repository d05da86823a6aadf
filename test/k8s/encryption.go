package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// encryptedClaim is the claim of docs/examples/encrypted-claim.yaml.
const encryptedClaim = "pvc/secret-data"

// keepsKMSKeys checks that the API server lets a manifest of `tarn kms` create the Secret or add
// a key, and nothing else.
func (c *cluster) keepsKMSKeys(ctx context.Context) (string, error) {
	kms := func(verb, input string) (string, error) {
		cmd := exec.CommandContext(ctx, "bin/tarn", "kms", verb)
		cmd.Stdin = strings.NewReader(input)
		return printed(cmd)
	}
	get := func() (string, error) { return c.kubectl(ctx, "get", "secret", "tarn-kms-keys", "-o", "json") }
	first, firstErr := kms("create-secret", "")
	another, anotherErr := kms("create-secret", "")
	_, createErr := c.feed(ctx, first, "create", "-f", "-")
	created, getErr := get()
	rotated, rotatedErr := kms("rotate-secret", created)
	stale, staleErr := kms("rotate-secret", created)
	_, replaceErr := c.feed(ctx, rotated, "replace", "-f", "-")
	want, err := get()
	if err := errors.Join(firstErr, anotherErr, createErr, getErr, rotatedErr, staleErr, replaceErr, err); err != nil {
		return "", err
	}
	for _, verb := range []string{"create", "replace", "apply", "apply --server-side --force-conflicts"} {
		for name, manifest := range map[string]string{"a new Secret": another, "the first Secret": first, "a stale rotation": stale} {
			_, refusal := c.feed(ctx, manifest, strings.Fields(verb+" -f -")...)
			if got, err := get(); refusal == nil || err != nil || got != want {
				return "", errors.Join(fmt.Errorf("kubectl %s accepts %s", verb, name), err)
			}
		}
	}
	return "", nil
}

func (c *cluster) copyExamples(context.Context) (string, error) {
	return "", os.CopyFS(c.userFile("docs/examples"), os.DirFS("docs/examples"))
}

// inController runs tarn in the controller's pod.
func (c *cluster) inController(ctx context.Context, args ...string) (string, error) {
	return c.kubectl(ctx, append([]string{"-n", "tarn", "exec", "tarn-controller-0", "--", "/tarn"}, args...)...)
}

// rewrap waits until the provider has the rotated Secret. Afterwards, only the second backup can unlock the volume.
func (c *cluster) rewrap(ctx context.Context) (string, error) {
	err := until(ctx, func(ctx context.Context) error {
		status, err := c.inController(ctx, "keys", "status")
		if err == nil && !strings.Contains(status, "outdated") {
			return errors.New(status)
		}
		return err
	})
	if err != nil {
		return "", err
	}
	_, err = c.inController(ctx, "keys", "rewrap", "--all")
	return "", err
}

func (c *cluster) encryptedDataset(ctx context.Context) (string, error) {
	name, err := c.kubectl(ctx, "get", encryptedClaim, "-o", "jsonpath={.spec.volumeName}")
	return "tank/csi/" + name, err
}

// unlockedOn returns a step that waits until a host has loaded the key of the encrypted volume.
func (c *cluster) unlockedOn(host string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		dataset, err := c.encryptedDataset(ctx)
		if err != nil {
			return "", err
		}
		return dataset, until(ctx, func(ctx context.Context) error {
			status, err := c.on(ctx, host, "zfs", "get", "-H", "-o", "value", "keystatus", dataset)
			if err == nil && strings.TrimSpace(status) != "available" {
				return fmt.Errorf("the key is %s", status)
			}
			return err
		})
	}
}

func (c *cluster) deleteEncryptedClaim(ctx context.Context) (string, error) {
	_, err := c.kubectl(ctx, "delete", encryptedClaim)
	return "", err
}
