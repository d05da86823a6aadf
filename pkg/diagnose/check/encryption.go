package check

import (
	"context"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// kmsPlugin checks that a plugin is healthy, and that it wraps and unwraps a test key.
func kmsPlugin(ctx context.Context, k config.KMS) Finding {
	name := "kms " + k.Name
	client, err := newKMSClient(k)
	if err != nil {
		return fail(name, "correct its endpoint", "%v", err)
	}
	defer client.Close() //nolint:errcheck // all calls have returned
	awaitPlugin(ctx, client)
	wrapped, err := client.Wrap(ctx, zfs.NewKey())
	if err != nil {
		return fail(name, "start the plugin, or read its log", "%v", err)
	}
	return ok(name, "healthy, key ID %q", wrapped.KeyID)
}

func newKMSClient(k config.KMS) (*kms.Client, error) {
	socket, err := config.KMSSocketPath(k.Endpoint)
	if err != nil {
		return nil, err
	}
	return kms.New(kms.Config{Name: k.Name, Socket: socket, Timeout: k.Timeout})
}

// awaitPlugin gives a plugin time to start, as after an upgrade. The caller's next call gets any lasting error.
func awaitPlugin(ctx context.Context, client *kms.Client) {
	const tries = 2
	ctx, cancel := context.WithTimeout(ctx, tries*kms.DefaultTimeout)
	defer cancel()
	for range tries {
		if _, err := client.Refresh(ctx); err == nil {
			return
		}
	}
}

// refusedKeys returns the datasets whose key ID a healthy plugin refuses, and one of its errors.
// kmsPlugin reports all other problems of the plugin.
func refusedKeys(ctx context.Context, plugin config.KMS, keys []keyring.ManagedKey) (datasets []string, cause error) {
	keys = slices.DeleteFunc(slices.Clone(keys), func(k keyring.ManagedKey) bool { return k.KMS != plugin.Name || k.Wrapped.KeyID == "" })
	client, err := newKMSClient(plugin)
	if err != nil {
		return nil, nil
	}
	defer client.Close() //nolint:errcheck // all calls have returned
	var wrapped []kms.Wrapped
	for _, k := range keys {
		wrapped = append(wrapped, k.Wrapped)
	}
	if len(wrapped) > 0 {
		awaitPlugin(ctx, client)
		_, _ = client.Refresh(ctx) // Probe skips an unhealthy plugin
		client.Probe(ctx, wrapped)
	}
	for _, k := range keys {
		if err := client.Refusal(k.Wrapped.KeyID); err != nil {
			datasets, cause = append(datasets, k.Dataset), err
		}
	}
	return datasets, cause
}

// encryption checks the keys of a pool. If they are in order and the pool can have encrypted datasets, it
// warns of an OpenZFS that can crash when it first reads such a dataset (openzfs/zfs#16104).
func (c *Checker) encryption(ctx context.Context, client *zfs.Client, p config.Pool, parent zfs.Dataset) Finding {
	keys := c.keysLoaded(ctx, client, p, parent)
	_, isParentEncrypted := parent.Value("keystatus")
	canEncryptDatasets := c.cfg.Serves(volume.NFS) && (isParentEncrypted || len(c.cfg.KMS) > 0)
	version, err := c.host.read("sys/module/zfs/version")
	canCrash := err == nil && isOlder(version, 2, 2, 5) // the check of the version reports a missing module
	if keys.Status != OK || !canEncryptDatasets || !canCrash {
		return keys
	}
	advice := "install OpenZFS 2.2.5 or later"
	if c.host.distribution().Family == distro.Ubuntu {
		advice = "boot a kernel with OpenZFS 2.2.5 or later, such as the HWE kernel of Ubuntu 24.04"
	}
	return warn(keys.Name, advice+", or encrypt only disks", "%s, but with OpenZFS %s, encrypted NFS volumes can crash this host", keys.Found, upstream(version))
}

// keysLoaded checks that the encryption keys of the parent and its volumes are loaded. It also
// checks that each wrapped key is readable and that its KMS still has the key ID, so that the
// daemon can load the key again.
func (c *Checker) keysLoaded(ctx context.Context, client *zfs.Client, p config.Pool, d zfs.Dataset) Finding {
	what := "encryption of " + p.Parent
	if d.KeyMissing() {
		return fail(what, "zfs load-key "+p.Parent, "its key is not loaded")
	}
	missing, err := client.KeysMissing(ctx, p.Parent)
	var datasets []zfs.Dataset
	if err == nil && len(missing)+len(c.cfg.KMS) > 0 {
		datasets, err = client.Children(ctx, p.Parent)
	}
	if err != nil {
		return fail(what, "see `zfs get keystatus "+p.Parent+"`", "cannot read the key status of the volumes: %v", err)
	}
	keys := keyring.ManagedKeys(record.Layout{Name: p.Name, Parent: p.Parent}, datasets)
	var locked []string
	for _, k := range keys {
		switch {
		case k.Err != nil:
			return fail(what, "see `tarn keys status`", "%v", k.Err)
		case !slices.ContainsFunc(c.cfg.KMS, func(plugin config.KMS) bool { return plugin.Name == k.KMS }):
			return fail(what, "add this KMS to `kms` in the configuration", "%s needs KMS %q, which is not configured", k.Dataset, k.KMS)
		case k.Needed && missing[k.Dataset]:
			locked = append(locked, k.Dataset)
		}
		delete(missing, k.Dataset)
	}
	for _, plugin := range c.cfg.KMS {
		if refused, cause := refusedKeys(ctx, plugin, keys); len(refused) > 0 {
			return fail(what, "do not reboot; restore the KMS key, or run `tarn keys rekey` for each volume that is still unlocked",
				"these volumes cannot be unlocked again: %s (%v)", volume.ShortList(refused), cause)
		}
	}
	switch status, encrypted := d.Value("keystatus"); {
	case len(locked) > 0:
		return fail(what, "make sure that tarn serve is running, then run `tarn keys verify`", "these volumes are locked: %s", volume.ShortList(locked))
	case len(missing) > 0:
		return fail(what, "zfs load-key -r "+p.Parent, "the keys of %s are not loaded", volume.ShortList(slices.Sorted(maps.Keys(missing))))
	case len(keys) > 0:
		return ok(what, "%d volumes with wrapped keys, all needed keys are loaded", len(keys))
	case encrypted:
		return ok(what, "key %s", status)
	}
	return ok(what, "none")
}
