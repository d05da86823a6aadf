package keybundle

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/kube"
)

const kmsItem = "kms"

func targetItem(t machines.Target) string { return "backup/" + t.Name }

// entries is the data of a Secret.
type entries = map[string][]byte

// secretsOf returns the Secrets that hosts would mount, by the keys of Options.Secrets.
func secretsOf(hosts []machines.Secrets) map[string]entries {
	all := map[string]entries{}
	for _, h := range hosts {
		if h.KMSKeys != nil {
			all[kmsItem] = entries{provider.SecretEntry: machines.AppendKeys(all[kmsItem][provider.SecretEntry], h.KMSKeys)}
		}
		for _, t := range h.Targets {
			all[targetItem(t)] = t.Entries
		}
	}
	return all
}

// restoreSecrets creates the Secrets of the controller pods. Tarn may neither read nor change these
// Secrets, so it compares the saved keys with the controllers' mounts.
func (m Machine) restoreSecrets(ctx context.Context, hosts []machines.Secrets, names map[string]string) (err error) {
	saved := secretsOf(hosts)
	if len(saved) == 0 {
		return nil
	}
	var controllers []machines.Secrets
	running := m.collect(ctx).Hosts
	for _, id := range m.hostIDs() {
		controllers = append(controllers, running[id])
	}
	mounted := secretsOf(controllers)
	if err := m.restoreIDSecrets(ctx, hosts, controllers, names); err != nil {
		return err
	}
	for _, item := range slices.Sorted(maps.Keys(saved)) {
		err = errors.Join(err, m.restoreSecret(ctx, item, names[item], saved[item], mounted[item]))
	}
	return err
}

func (m Machine) restoreSecret(ctx context.Context, item, name string, wanted, mounted entries) error {
	if item == kmsItem {
		all, err := provider.Union(string(mounted[provider.SecretEntry]), string(wanted[provider.SecretEntry]))
		if err != nil {
			return fmt.Errorf("cannot merge the KMS keys: %w", err)
		}
		wanted = entries{provider.SecretEntry: []byte(all)}
	}
	isMounted := maps.EqualFunc(wanted, mounted, bytes.Equal)
	if isMounted && (name == "" || m.leavesSecretsToRouters()) { // without a name, it is a file of the host
		m.printf(unchanged, item)
		return nil
	} else if name == "" {
		return fmt.Errorf("%s has no Secret: add it to the chart's values, or pass --secret %[1]s=NAME", item)
	}
	switch err := m.createSecret(ctx, name, wanted); {
	case kube.StatusCode(err) != http.StatusConflict:
		return err
	case isMounted:
		m.printf(unchanged, "the Secret "+name)
	case mounted == nil:
		m.printf("warning: kept the Secret %s, which no controller has read yet: repeat the command in two minutes to compare it", name)
	case item == kmsItem:
		// Volumes can depend on the present keys, so their Secret must not be deleted.
		merged := fmt.Sprintf("%s-%.4x", name, sha256.Sum256(wanted[provider.SecretEntry]))
		if err := m.createSecret(ctx, merged, wanted); err != nil && kube.StatusCode(err) != http.StatusConflict {
			return err
		}
		return fmt.Errorf("the Secret %s lacks saved keys: set kmsProvider.secret to %s, which has the present and the saved keys", name, merged)
	default:
		return fmt.Errorf(differs, "the Secret "+name)
	}
	return nil
}

func (m Machine) createSecret(ctx context.Context, name string, data entries) error {
	if m.leavesSecretsToRouters() {
		return fmt.Errorf("cannot restore the Secret %s, because only routers may create Secrets: run the command in a router's pod", name)
	}
	if err := m.cluster.CreateSecret(ctx, name, data); err != nil {
		return fmt.Errorf("cannot create the Secret %s: %w", name, err)
	}
	m.printf(restored, "the Secret "+name)
	return nil
}
