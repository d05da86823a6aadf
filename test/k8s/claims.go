package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A story is the lifecycle of one claim. The stories of all protocols run in parallel.
type story struct{ protocol, class string }

var stories = []story{{"nfs", "tarn-nfs"}, {"iscsi", "tarn-ext4"}}

// The initial and expanded claim sizes, and the data that the pod writes.
const (
	small, large  = "1Gi", "2Gi"
	largeKiB      = 2 * 1024 * 1024
	first, second = "written-first", "written-later"
)

//go:embed objects/claim.yaml
var claimYAML string

//go:embed objects/restored.yaml
var restoredYAML string

//go:embed objects/snapshot.yaml
var snapshotYAML string

//go:embed objects/pod.yaml
var podYAML string

// claims takes each written claim through the rest of its life.
func (c *cluster) claims(ctx context.Context) error {
	return c.acts(ctx,
		act{"recreated pods find the file", c.read},
		act{"snapshots are ready", c.snapshot},
		act{"recreated pods overwrite the file", c.overwrite},
		act{"claims from the snapshots are bound", c.restore},
		act{"pods find the file as it was", c.readRestored},
		act{"claims grow to " + large + " under their pods", c.expand},
		act{"attributes are changed", c.modify},
		act{"a volume problem is reported on its claim", c.checkEvents},
		act{"everything is deleted", c.deleteAll},
		act{"no object and no dataset is left", c.isEmpty},
	)
}

// namesOf returns each story's object of a kind.
func namesOf(kind string) (names []string) {
	for _, s := range stories {
		names = append(names, kind+"/"+s.protocol)
	}
	return names
}

// fill puts values into a template.
func (s story) fill(template string, more ...string) string {
	return strings.NewReplacer(append([]string{"PROTOCOL", s.protocol, "CLASS", s.class, "SIZE", small}, more...)...).Replace(template)
}

// each applies an object for each story, and waits until all fulfil a condition.
func (c *cluster) each(ctx context.Context, kind, name, condition, template string, more ...string) error {
	var all, names []string
	for _, s := range stories {
		all = append(all, s.fill(template, more...))
		names = append(names, kind+"/"+s.protocol+name)
	}
	if _, err := c.feed(ctx, strings.Join(all, "---\n"), append(strict, "-f", "-")...); err != nil {
		return err
	}
	return c.wait(ctx, condition, names...)
}

const bound = "jsonpath={.status.phase}=Bound"

func (c *cluster) claim(ctx context.Context) (string, error) {
	err := c.each(ctx, "pvc", "", bound, claimYAML)
	if err != nil {
		return "", err
	}
	return c.kubectl(ctx, "get", "pv", "-o", "jsonpath={.items[*].spec.csi.volumeHandle}")
}

// pods starts a pod for each story. A pod becomes ready after command has read or written
// the volume.
func (c *cluster) pods(ctx context.Context, name, claim, command string) error {
	return c.each(ctx, "pod", name, "condition=Ready", podYAML, "NAME", name, "CLAIM", claim, "COMMAND", command)
}

func (c *cluster) write(ctx context.Context) (string, error) {
	if err := c.pods(ctx, "", "", "echo "+first+" > /data/file && sync"); err != nil {
		return "", err
	}
	return c.kubectl(ctx, "get", "volumeattachments", "-o", "jsonpath=attached: {.items[*].status.attached}")
}

// deletePods deletes the pods of the claims, and waits until the controller has
// unpublished the volumes.
func (c *cluster) deletePods(ctx context.Context) (string, error) {
	for _, s := range stories {
		if _, err := c.kubectl(ctx, "delete", "pod", s.protocol, "--wait=false"); err != nil {
			return "", err
		}
	}
	return "", c.gone(ctx, "pods,volumeattachments")
}

// gone waits until no objects of the given kinds remain in the default namespace or at
// cluster scope.
func (c *cluster) gone(ctx context.Context, kinds string) error {
	return until(ctx, func(ctx context.Context) error {
		left, err := c.kubectl(ctx, "get", kinds, "-o", "name")
		if err == nil && left != "" {
			err = errors.New("left: " + strings.ReplaceAll(strings.TrimSpace(left), "\n", " "))
		}
		return err
	})
}

func (c *cluster) read(ctx context.Context) (string, error) {
	return "", c.pods(ctx, "", "", "grep -x "+first+" /data/file")
}

func (c *cluster) snapshot(ctx context.Context) (string, error) {
	return "", c.each(ctx, "volumesnapshot", "", "jsonpath={.status.readyToUse}=true", snapshotYAML)
}

func (c *cluster) overwrite(ctx context.Context) (string, error) {
	if _, err := c.deletePods(ctx); err != nil {
		return "", err
	}
	return "", c.pods(ctx, "", "", "echo "+second+" > /data/file && sync")
}

func (c *cluster) restore(ctx context.Context) (string, error) {
	return "", c.each(ctx, "pvc", "-restored", bound, restoredYAML)
}

func (c *cluster) readRestored(ctx context.Context) (string, error) {
	return "", c.pods(ctx, "-restored", "-restored", "grep -x "+first+" /data/file")
}

// expand expands the claims while their pods run. Each pod exits when its filesystem has
// grown.
func (c *cluster) expand(ctx context.Context) (string, error) {
	for _, s := range stories {
		patch := fmt.Sprintf(`{"spec": {"resources": {"requests": {"storage": %q}}}}`, large)
		if _, err := c.kubectl(ctx, "patch", "pvc", s.protocol, "-p", patch); err != nil {
			return "", err
		}
	}
	if err := c.wait(ctx, "jsonpath={.status.capacity.storage}="+large, namesOf("pvc")...); err != nil {
		return "", err
	}
	if err := c.wait(ctx, "jsonpath={.status.phase}=Succeeded", namesOf("pod")...); err != nil {
		return "", err
	}
	return c.kubectl(ctx, "get", "pods", "nfs", "iscsi", "-o", "jsonpath=df: {.items[*].status.containerStatuses[0].state.terminated.message}")
}

// modify gives the claims a VolumeAttributesClass.
func (c *cluster) modify(ctx context.Context) (string, error) {
	for _, s := range stories {
		if _, err := c.kubectl(ctx, "patch", "pvc", s.protocol, "-p", `{"spec": {"volumeAttributesClassName": "tarn-zstd"}}`); err != nil {
			return "", err
		}
	}
	if err := c.wait(ctx, "jsonpath={.status.currentVolumeAttributesClassName}=tarn-zstd", namesOf("pvc")...); err != nil {
		return "", err
	}
	found, err := c.onNode(ctx, "zfs", "list", "-H", "-r", "-t", "filesystem,volume", "-o", "compression", "tank/csi")
	if err == nil && strings.Count(found, "zstd\n") != len(stories) {
		err = fmt.Errorf("compression is %q", found)
	}
	return "compression=zstd", err
}

func (c *cluster) deleteAll(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "delete", "pods,volumesnapshots,pvc", "--all", "--wait=false"); err != nil {
		return "", err
	}
	return "", c.gone(ctx, "pods,volumesnapshots,pvc,volumesnapshotcontents,volumeattachments,pv")
}

// kept lists the empty datasets that are expected to remain. See docs/development/data-format.md.
var kept = []string{"tank", "tank/csi", "tank/csi/.tombstones", "tank/csi/.incoming"}

// isEmpty empties the trash, and checks that the pool and the host have no leftovers of any volume.
func (c *cluster) isEmpty(ctx context.Context) (string, error) {
	if _, err := c.inController(ctx, "trash", "empty", "--yes"); err != nil {
		return "", err
	}
	datasets, err := c.onNode(ctx, "zfs", "list", "-H", "-r", "-t", "all", "-o", "name", "tank")
	if err != nil {
		return "", err
	}
	for name := range strings.Lines(datasets) {
		if !slices.Contains(kept, strings.TrimSpace(name)) {
			return "", fmt.Errorf("datasets are left:\n%s", datasets)
		}
	}
	return "", c.findsNothing(ctx, nodeName, slices.Concat(hostLeftovers, nodeLeftovers))
}

// These commands print what volumes have left on a storage host and on a node.
var (
	hostLeftovers = [][]string{
		{"find", "/etc/exports.d", "-type", "f"},
		{"find", "/sys/kernel/config/target", "-mindepth", "2", "-maxdepth", "2", "(", "-name", "iqn.*", "-o", "-name", "iblock_*", ")"},
	}
	nodeLeftovers = [][]string{
		{"find", "/sys/class/iscsi_session", "-mindepth", "1"},
		{"awk", "/kubernetes.io.csi/ { print $2 }", "/proc/mounts"},
	}
)

// findsNothing fails if one of the commands prints something on the node.
func (c *cluster) findsNothing(ctx context.Context, node string, commands [][]string) error {
	for _, look := range commands {
		left, err := c.on(ctx, node, look...)
		if err == nil && left != "" {
			err = fmt.Errorf("%s: %s", strings.Join(look, " "), left)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
