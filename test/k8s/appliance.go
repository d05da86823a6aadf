package main

import (
	"context"
	"errors"
	"strings"
)

// servesFromOutside runs the controller and two sidecars as processes of the storage host, with
// the credentials of `tarn join`. This controller has a new master key, so the node must replace
// the key that it cached.
func (c *cluster) servesFromOutside(ctx context.Context) error {
	return c.acts(ctx,
		act{"the chart without a controller, and tarn join", c.join},
		act{"the controller runs outside the cluster", c.startOutside},
		act{"the node has replaced its key", c.hasOutsideKey},
		act{"claims of " + small + " are bound", c.claim},
		act{"pods write a file", c.write},
	)
}

func (c *cluster) join(ctx context.Context) (string, error) {
	if _, err := c.onNode(ctx, "install", "bin/tarn", "/usr/local/bin"); err != nil {
		return "", err
	}
	// The guest has no systemd.
	_, err := c.asUser(ctx, `
helm install tarn ./tarn-*.tgz --namespace tarn --wait --timeout 15m --set controller.enabled=false,portalHints=192.0.2.10
kubectl -n tarn get secret tarn-controller-token -o yaml | ssh storage-1 tarn join --start=false `+guestsServer+`
ssh storage-1 tarn key --create`, "")
	return "", err
}

func (c *cluster) startOutside(ctx context.Context) (string, error) {
	variables, err := c.onNode(ctx, "cat", "/etc/tarn/tarn.env")
	if err != nil {
		return "", err
	}
	const sidecarFlags = " --kubeconfig=/etc/tarn/kubeconfig --csi-address=/run/tarn/csi.sock --timeout=150s"
	for name, command := range map[string]string{
		"tarn":        "env " + variables + "tarn serve --mode=controller --pool=tank=tank/csi --address=192.0.2.10",
		"provisioner": "/mnt/" + base(c.programs) + "/csi-provisioner" + sidecarFlags,
		"attacher":    "/mnt/" + base(c.programs) + "/csi-attacher" + sidecarFlags,
	} {
		err = errors.Join(err, c.supervise(name, c.guest(nodeName).Command(context.WithoutCancel(ctx), strings.Fields(command)...)))
	}
	return "", err
}

func (c *cluster) hasOutsideKey(ctx context.Context) (string, error) {
	key, err := c.onNode(ctx, "tarn", "key", nodeName)
	if err != nil {
		return "", err
	}
	return "", until(ctx, func(ctx context.Context) error {
		_, err := c.onNode(ctx, "grep", "-q", strings.TrimSpace(key), "/var/lib/tarn/fetched-key.json")
		return err
	})
}
