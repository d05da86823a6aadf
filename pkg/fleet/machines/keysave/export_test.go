package keysave

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAChangedWrappedKeyIsReportedUntilTheNextExport(t *testing.T) {
	h, dir := rig.NewKeyedHost(t), t.TempDir()
	export := func() {
		list, err := h.Keys().Export(t.Context())
		rig.Must(t, err)
		rig.Must(t, RecordExport(dir, list, true, time.Now()))
	}
	want := func(text string) {
		t.Helper()
		rig.Must(t, h.Reconcile(t.Context()))
		outdated, err := CheckExport(dir, h.Reconciler().Last().Pools)
		if rig.Must(t, err); (outdated == nil) != (text == "") || outdated != nil && !strings.Contains(outdated.Error(), text) {
			t.Fatalf("got %v, want %q", outdated, text)
		}
	}
	h.WantKeyAction(keyring.Rekey, "tank/other", "rekeyed")
	want("") // no export is recorded, as after an upgrade
	export()
	h.MustCreate(rig.Encrypted("new", "nfs"))
	want("")
	h.WantKeyAction(keyring.Rekey, "tank/other", "rekeyed")
	want("the wrapped keys of tank/other have changed")
	rig.Must(t, RecordExport(dir, nil, false, time.Now())) // the pool was not imported
	want("the wrapped keys of tank/other have changed")
	export()
	want("")
}
