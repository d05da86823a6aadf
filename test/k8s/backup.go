package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// These values match objects/backup-values.yaml.
const (
	resticImage = "docker.io/restic/restic:0.20.0"
	s3Listener  = "127.0.0.1:9000"
)

const backupSecrets = "RESTIC_PASSWORD=correct-horse\nAWS_ACCESS_KEY_ID=key-id\nAWS_SECRET_ACCESS_KEY=access-key\n"

//go:embed objects/backup-values.yaml
var backupValues []byte

// restoresBackups shows that the chart's values and one Secret are the whole setup of backups.
// The Secret comes last, so the controller must start without it and find it later.
func (c *cluster) restoresBackups(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"images of the sidecars and restic", c.writeResticImage},
		c.release(firstVersion),
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		act{"an S3 server and the chart's values", c.startS3},
		c.sectionOf(manual, "In a cluster", "helm install", "helm install -f backup-values.yaml", "tarn-controller-0 -- /tarn check", "tarn-controller-0 -- /tarn volumes"),
		c.sectionOf(backupsPage, "Configure a target"),
		act{"the Secret reaches the running controller", c.passesCheck},
		act{"tarn backup init", func(ctx context.Context) (string, error) {
			_, err := c.inController(ctx, "backup", "init")
			return "", err
		}},
		act{"claims of " + small + " are bound", c.claim},
		act{"the first backups need no command", c.awaitBackups},
		act{"pods write a file", c.write},
		act{"tarn backup run", c.backUp},
		act{"everything is deleted", c.deleteAll},
		act{"no object and no dataset is left", c.isEmpty},
		act{"tarn backup restore", c.restoreBackups},
		act{"pods find the file as it was", c.readRestored},
		act{"nothing was forbidden", c.checkPods},
	)
}

func (c *cluster) writeResticImage(ctx context.Context) (string, error) {
	return c.writeImagesWith(ctx, c.backupImages())
}

func (c *cluster) backupImages() []image {
	return []image{
		{name: shell, program: c.program("busybox"), links: tools},
		{name: resticImage, program: filepath.Join(c.backupTools, "restic"), folder: "usr/bin/", busybox: c.program("busybox"), applets: []string{"cp"}},
	}
}

func (c *cluster) startS3(context.Context) (string, error) {
	err := errors.Join(os.MkdirAll(c.path("s3/backups"), 0o755), os.WriteFile(c.userFile("backup-values.yaml"), backupValues, 0o644),
		os.WriteFile(c.userFile("offsite.env"), []byte(backupSecrets), 0o600))
	if err != nil {
		return "", err
	}
	return s3Listener, c.daemon("rclone", filepath.Join(c.backupTools, "rclone"), "serve", "s3", "--addr", s3Listener, "--auth-key", "key-id,access-key", c.path("s3"))
}

func (c *cluster) passesCheck(ctx context.Context) (string, error) {
	return "", until(ctx, func(ctx context.Context) error {
		_, err := c.inController(ctx, "check")
		return err
	})
}

// awaitBackups polls slowly, because each listing starts restic on the emulated node.
func (c *cluster) awaitBackups(ctx context.Context) (string, error) {
	return "", poll.Poller{}.Every(30*time.Second).Wait(ctx, "the first backups", func() error {
		list, err := c.inController(ctx, "backup", "list")
		for _, s := range stories {
			if err == nil && !strings.Contains(list, "default/"+s.protocol) {
				err = fmt.Errorf("the claim %s has no backup:\n%s", s.protocol, list)
			}
		}
		return err
	})
}

func (c *cluster) backUp(ctx context.Context) (string, error) {
	for _, s := range stories {
		if _, err := c.inController(ctx, "backup", "run", "default/"+s.protocol); err != nil {
			return "", err
		}
	}
	return "", nil
}

func (c *cluster) restoreBackups(ctx context.Context) (string, error) {
	for _, s := range stories {
		manifests, err := c.inController(ctx, "backup", "restore", "default/"+s.protocol, "--as", s.protocol+"-restored")
		if err == nil {
			_, err = c.feed(ctx, manifests, append(strict, "-f", "-")...)
		}
		if err != nil {
			return "", err
		}
	}
	return "", c.wait(ctx, bound, "pvc/nfs-restored", "pvc/iscsi-restored")
}
