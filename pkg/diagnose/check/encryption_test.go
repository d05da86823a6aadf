package check

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestKMSPlugin(t *testing.T) {
	plugin := fakekms.Start(t)
	for text, behavior := range map[string]fakekms.Behavior{"healthy, key ID": {}, "sealed": {Healthz: "sealed"}, "different key": {WrongPlaintext: true}} {
		plugin.Set(behavior)
		f := kmsPlugin(t.Context(), config.KMS{Name: "local", Endpoint: plugin.Endpoint(), Timeout: time.Minute})
		if (f.Status == OK) != (text == "healthy, key ID") || !strings.Contains(f.Found, text) {
			t.Errorf("%s: %+v", text, f)
		}
	}
}

func TestAPluginMayMissItsFirstCall(t *testing.T) {
	plugin := fakekms.Start(t)
	w, err := plugin.Client(t, "local", time.Minute).Wrap(t.Context(), []byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	plugin.Replace()
	plugin.Set(fakekms.Behavior{Hang: true})
	k, calls := config.KMS{Name: "local", Endpoint: plugin.Endpoint()}, plugin.Calls("Status")
	var probes sync.WaitGroup
	defer probes.Wait()
	probes.Go(func() {
		if f := kmsPlugin(t.Context(), k); f.Status != OK {
			t.Errorf("got %+v", f)
		}
	})
	probes.Go(func() {
		if refused, _ := refusedKeys(t.Context(), k, []keyring.ManagedKey{{KMS: "local", Wrapped: w}}); len(refused) != 1 {
			t.Error("the lost key is not reported")
		}
	})
	poll.Until(t, "the first call of each probe", func() bool { return plugin.Calls("Status") >= calls+2 })
	plugin.Set(fakekms.Behavior{})
}

func TestWrappedKeys(t *testing.T) {
	const relock = `"relock":"onUnpublish",`
	pool := func(kms, parameters, keystatus string, published bool) tools {
		text := strings.ReplaceAll(volumeText("a", uuidA, "nfs", published), `{"protocol"`, `{"encryption":"on","kms":"local",`+parameters+`"protocol"`) +
			get("tank/csi/a", "tarn:key", `{"id":"1","current":{"kms":"`+kms+`","keyID":"1","ciphertext":"AA=="}}`, "local")
		return zfsTools(toolResult{out: parentText()}, toolResult{out: text}, toolResult{out: "tank/csi\t-\ntank/csi/a\t" + keystatus + "\n"})
	}
	checkRows(t, []row{
		{"unlocked", storageFiles, pool("local", "", "available", false), OK, []string{"1 volumes"}},
		{"locked", storageFiles, pool("local", "", "unavailable", false), Fail, []string{"tank/csi/a", "tarn keys verify"}},
		{"relocked", storageFiles, pool("local", relock, "unavailable", false), OK, nil},
		{"locked while published", storageFiles, pool("local", relock, "unavailable", true), Fail, []string{"locked"}},
		{"unknown KMS", storageFiles, pool("vault", "", "available", false), Fail, []string{`"vault"`, "not configured"}},
		{"damaged", storageFiles, pool("", "", "available", false), Fail, []string{"tarn keys export"}},
	}, func(c *Checker) Finding {
		c.cfg.KMS = []config.KMS{{Name: "local"}}
		return named(t, look1(c), "encryption of tank/csi")
	})
}

func TestKeysThatTheKMSRefuses(t *testing.T) {
	plugin := fakekms.Start(t)
	w, err := plugin.Client(t, "local", time.Minute).Wrap(t.Context(), []byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	record, err := json.Marshal(map[string]any{"id": "1", "current": map[string]any{"kms": "local", "keyID": w.KeyID, "ciphertext": w.Ciphertext, "annotations": w.Annotations}})
	if err != nil {
		t.Fatal(err)
	}
	text := volumeText("a", uuidA, "nfs", false) + get("tank/csi/a", "tarn:key", string(record), "local")
	for _, step := range []struct {
		name   string
		change func()
		status Status
		words  []string
	}{
		{"rotated", plugin.Rotate, OK, nil},
		{"replaced", plugin.Replace, Fail, []string{"tank/csi/a", "key-1", "tarn keys rekey"}},
		{"unhealthy", func() { plugin.Set(fakekms.Behavior{Healthz: "sealed"}) }, OK, nil},
	} {
		step.change()
		pool := zfsTools(toolResult{out: parentText()}, toolResult{out: text}, toolResult{out: "tank/csi\t-\ntank/csi/a\tavailable\n"})
		checkRows(t, []row{{step.name, storageFiles, pool, step.status, step.words}}, func(c *Checker) Finding {
			c.cfg.KMS = []config.KMS{{Name: "local", Endpoint: plugin.Endpoint(), Timeout: time.Minute}}
			return named(t, look1(c), "encryption of tank/csi")
		})
	}
}

func TestOldOpenZFSWarnsOnlyWhereDatasetsCanBeEncrypted(t *testing.T) {
	for _, r := range []struct {
		name, system, version, protocol, keyStatus string
		hasKMS                                     bool
		want                                       Status
		words                                      []string
	}{
		{"encrypted parent", "debian", "2.1.11-1", "nfs", "available", false, Warn, []string{"2.1.11, encrypted NFS volumes can crash", "install OpenZFS 2.2.5"}},
		{"KMS", "ubuntu", "2.2.2-0ubuntu9", "nfs", "-", true, Warn, []string{"HWE kernel"}},
		{"last affected", "debian", "2.2.4-1", "nfs", "-", true, Warn, nil},
		{"fixed", "debian", "2.2.5-1", "nfs", "available", true, OK, nil},
		{"no encryption", "debian", "2.1.11-1", "nfs", "-", false, OK, nil},
		{"only disks", "debian", "2.1.11-1", "iscsi", "available", true, OK, nil},
		{"locked", "debian", "2.1.11-1", "nfs", "unavailable", false, Fail, []string{"load-key"}},
	} {
		t.Run(r.name, func(t *testing.T) {
			parent := toolResult{out: parentText(get("tank/csi", "keystatus", r.keyStatus, "-"))}
			host := storageFiles.with(files{"etc/os-release": "ID=" + r.system, "sys/module/zfs/version": r.version})
			c := newTestChecker(t, host, zfsTools(parent, toolResult{}, toolResult{out: "tank/csi\t-\n"}))
			c.cfg.Protocols = []string{r.protocol}
			if r.hasKMS {
				c.cfg.KMS = []config.KMS{{Name: "local", Endpoint: "unix://" + t.TempDir() + "/kms.sock"}}
			}
			list := collect(t, func(ctx context.Context, add func(...Finding)) { c.pool(ctx, c.cfg.Pools[0], add) })
			want(t, named(t, list, "encryption of tank/csi"), r.want, r.words...)
		})
	}
}
