package kms_test

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

func TestProbeJudgesAKeyIDBySeveralCiphertexts(t *testing.T) {
	plugin := fakekms.Start(t)
	good, err := plugin.Client(t, "a", time.Minute).Wrap(t.Context(), []byte("key"))
	if err != nil {
		t.Fatal(err)
	}
	damaged := good
	damaged.Ciphertext = []byte("damaged")
	c := plugin.Client(t, "a", time.Minute)
	probe := func(wantCalls int, wantRefused bool, keys ...kms.Wrapped) {
		t.Helper()
		if _, err := c.Refresh(t.Context()); err != nil {
			t.Fatal(err)
		}
		calls := plugin.Calls("Decrypt")
		c.Probe(t.Context(), keys)
		if calls = plugin.Calls("Decrypt") - calls; calls != wantCalls || (c.Refusal(good.KeyID) != nil) != wantRefused || c.NeedsProbe() {
			t.Errorf("%d calls, the refusal %v, and a probe is needed: %t", calls, c.Refusal(good.KeyID), c.NeedsProbe())
		}
	}
	probe(1, true, damaged, damaged)
	probe(2, false, damaged, good)
	probe(0, false, good)
	plugin.Rotate()
	probe(1, false, good)
	plugin.Replace()
	probe(1, true, good)
}

func TestProbeIgnoresAPluginThatFailsMeanwhile(t *testing.T) {
	plugin := fakekms.Start(t)
	c := plugin.Client(t, "a", time.Minute)
	if _, err := c.Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	plugin.Set(fakekms.Behavior{Healthz: "sealed"})
	c.Probe(t.Context(), []kms.Wrapped{{KeyID: "1", Ciphertext: []byte("a")}, {KeyID: "2", Ciphertext: []byte("b")}})
	if calls := plugin.Calls("Decrypt"); c.Refusal("1") != nil || calls != 1 {
		t.Errorf("the refusal is %v after %d calls", c.Refusal("1"), calls)
	}
}
