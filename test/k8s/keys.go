package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"
)

// savedKeys maps the Secrets with keys to their entry, which is also the name of the manual's backup.
var savedKeys = map[string]string{"tarn-master-key": "master.key", "tarn-kms-keys": "kms.keys"}

// joinLate adds a node. The administrator gives it the image, but no key.
func (c *cluster) joinLate(ctx context.Context) (string, error) {
	if _, err := c.startNode(ctx, lateNode); err != nil {
		return "", err
	}
	if _, err := c.asUser(ctx, "ssh "+lateNode+" ctr -n k8s.io images import - < tarn-*.oci.tar", ""); err != nil {
		return "", err
	}
	if err := c.wait(ctx, "jsonpath={.spec.drivers[0].name}=io.github.tarn-csi", "csinode/"+lateNode); err != nil {
		return "", err
	}
	return c.kubectl(ctx, "get", "csinode", lateNode, "-o", "jsonpath=node id {.spec.drivers[0].nodeID}")
}

// readOnLateNode proves that the node has its key, because the iSCSI login needs that key.
func (c *cluster) readOnLateNode(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "cordon", nodeName); err != nil {
		return "", err
	}
	if _, err := c.read(ctx); err != nil {
		return "", err
	}
	if _, err := c.kubectl(ctx, "uncordon", nodeName); err != nil {
		return "", err
	}
	return c.kubectl(ctx, "get", "pods", "-o", "jsonpath=on {.items[*].spec.nodeName}")
}

func (c *cluster) removeLateNode(ctx context.Context) (string, error) {
	c.daemons[len(c.daemons)-1].stop()
	_, err := c.kubectl(ctx, "delete", "node", lateNode)
	return "", err
}

func (c *cluster) readBackup(name string) (string, error) {
	text, err := os.ReadFile(c.path("home/tarn-keys/" + name))
	return string(text), err
}

// hasSavedKeys checks that each backup ends with its Secret's keys, and that no key is in the user's working directory.
func (c *cluster) hasSavedKeys(ctx context.Context) (string, error) {
	files, err := readTree(c.userFile(""))
	if err != nil {
		return "", err
	}
	for secret, entry := range savedKeys {
		backup, err := c.readBackup(entry)
		if err != nil {
			return "", err
		}
		keys, err := c.kubectl(ctx, "-n", "tarn", "get", "secret", secret, "-o", fmt.Sprintf("go-template={{index .data %q | base64decode}}", entry))
		switch {
		case err != nil:
			return "", err
		case keys == "" || !strings.HasSuffix(backup, keys):
			return "", fmt.Errorf("the Secret %s differs from its backup", secret)
		case bytes.Contains(files, []byte(keys)), bytes.Contains(files, base64.StdEncoding.AppendEncode(nil, []byte(keys))):
			return "", fmt.Errorf("the Secret %s is in the working directory", secret)
		}
	}
	return "", nil
}

// loseKeys deletes the Secrets, and unloads the key of the encrypted volume as a reboot would.
func (c *cluster) loseKeys(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "delete", "namespace", "tarn"); err != nil {
		return "", err
	}
	dataset, err := c.encryptedDataset(ctx)
	if err != nil {
		return "", err
	}
	// No node has used the volume since the pool was imported, so the volume is not mounted.
	return c.onNode(ctx, "zfs", "unload-key", dataset)
}

// repeatBackup runs the manual's backup while the Secret is missing.
func (c *cluster) repeatBackup(ctx context.Context) (string, error) {
	before, beforeErr := c.readBackup("kms.keys")
	if _, err := c.sectionOf(kmsPage, "Back up the Secret").do(ctx); err == nil {
		return "", errors.New("the backup of a missing Secret has succeeded")
	}
	after, err := c.readBackup("kms.keys")
	if after != before {
		return "", errors.New("the backup has changed")
	}
	return "", errors.Join(beforeErr, err)
}

func (c *cluster) refusesNewKey(ctx context.Context) (message string, err error) {
	err = until(ctx, func(ctx context.Context) error {
		message, err = c.kubectl(ctx, "-n", "tarn", "get", "events", "--field-selector", "reason=MasterKeyMissing", "-o", "jsonpath={.items[*].message}")
		if err == nil && !strings.Contains(message, "restore the Secret") {
			return fmt.Errorf("the events say %q", message)
		}
		return err
	})
	return message, err
}
