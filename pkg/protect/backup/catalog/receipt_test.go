package catalog

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// golden has each field of format 1. Every later version must read it.
//
//go:embed testdata/receipt-1.json
var golden []byte

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func TestStoredFormatIsKept(t *testing.T) {
	r, err := Decode(golden)
	must(t, err)
	var want bytes.Buffer
	must(t, json.Compact(&want, golden))
	if got, err := r.Encode(); string(got) != want.String() {
		t.Errorf("a rewrite gives %s, %v", got, err)
	}
	b := r.Backups[0]
	for _, part := range []any{r, b, b.Request, b.Policy, *r.Verification} {
		for field, value := range reflect.ValueOf(part).Fields() {
			// Without LocalAccess, a restored volume merely uses the network.
			// A receipt with Choices, Rivalries or Supersedes has no backups, so no older version rewrites it.
			// A verification is only replaced, and the next one works without Pieces and Read.
			if value.IsZero() && !slices.Contains([]string{"Additions", "LocalAccess", "Choices", "Rivalries", "Supersedes", "Pieces", "Read"}, field.Name) {
				t.Errorf("%T.%s is new: an older version drops it when it rewrites a receipt", part, field.Name)
			}
		}
	}
	const names = "652ca12951143c92 [tarn tarn-data uuid=0123456789abcdef0123456789abcdef serial=1896048005123 volume=tank/pvc-1 claim=shop/db] tarn-receipt receipt.json\n"
	if got := fmt.Sprintln(b.ID(), b.Tags(), ReceiptTag, ReceiptName); got != names || b.Kind() != volume.Disk {
		t.Errorf("the names are %s, and the kind is %v", got, b.Kind())
	}
	if b.Owner.Claim = "a,b"; strings.Contains(fmt.Sprint(b.Tags()), ",") {
		t.Errorf("restic cannot store the tags %q", b.Tags())
	}
}

func TestAdditionsSurviveAnOlderRewrite(t *testing.T) {
	r, err := Decode(golden)
	must(t, err)
	r.Backups[0].Installation = "production"
	content, err := r.Encode()
	must(t, err)
	var older Receipt
	must(t, json.Unmarshal(content, &older))
	older.Backups[0].Additions = Additions{}
	content, err = json.Marshal(older)
	must(t, err)
	if got, err := Decode(content); err != nil || !reflect.DeepEqual(got, r) {
		t.Errorf("got %+v and %v, want %+v", got, err, r)
	}
}

func TestReceiptHasEachMutableProperty(t *testing.T) {
	for _, parameter := range class.MutableParameters("") {
		if name, ok := strings.CutPrefix(parameter, "zfs."); ok && !setOf(Properties)[name] {
			t.Errorf("a restore would undo a change of %s", parameter)
		}
	}
}

func TestDecodeRefusesWhatItCannotRewrite(t *testing.T) {
	for old, changed := range map[string]string{
		`"format": 1`: `"format": 2`, `"uuid"`: `"x"`, `"data": "5f70bf18`: `"data": "`, `"time"`: `"x"`, "daily=7": "fortnightly=7", "\n}": "",
	} {
		if _, err := Decode(bytes.Replace(golden, []byte(old), []byte(changed), 1)); err == nil {
			t.Errorf("%q is accepted instead of %q", changed, old)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(golden)
	f.Add([]byte(`{"format":1}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		r, err := Decode(content)
		if err != nil {
			return
		}
		c := New(Contents{Receipts: map[string]Receipt{"r": r}}).View(Reader{})
		for _, rivals := range ByClaim(c.All()) {
			if _, err := c.Choose(Selection{}, rivals, time.Time{}); err == nil || c.Damage() == "" || len(rivals[0].Expired()) > 0 {
				t.Fatal("a backup without data counts")
			}
		}
		first, err := r.Encode()
		if err != nil {
			return // Go reads some zones that it does not write
		}
		r, err = Decode(first)
		must(t, err)
		if second, err := r.Encode(); !bytes.Equal(first, second) {
			t.Fatalf("a rewrite turns %s into %s, %v", first, second, err)
		}
	})
}
