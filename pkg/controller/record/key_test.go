package record

import (
	"bytes"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func datasetWith(list ...zfs.Setting) zfs.Dataset {
	properties := map[string]zfs.Property{}
	for _, s := range list {
		properties[s.Name] = zfs.Property{Value: s.Value, Source: "local"}
	}
	return zfs.NewDataset("tank/csi/v", properties)
}

func TestKeyRecordRoundTrip(t *testing.T) {
	wrapped := rapid.Custom(func(t *rapid.T) WrappedKey {
		annotation := bytes.Repeat([]byte{0xff}, rapid.IntRange(1, 32<<10).Draw(t, "annotation"))
		return WrappedKey{KMS: "a", KeyID: rapid.String().Draw(t, "id"), Ciphertext: rapid.SliceOfN(rapid.Byte(), 1, 1024).Draw(t, "ciphertext"),
			Annotations: map[string][]byte{"example.com": annotation}}
	})
	rapid.Check(t, func(t *rapid.T) {
		want := Key{ID: "id", Current: wrapped.Draw(t, "current"), Pending: rapid.Ptr(wrapped, true).Draw(t, "pending")}
		list, err := want.Settings()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range list {
			if len(s.Value) > maxProperty {
				t.Fatalf("%s has %d bytes", s.Name, len(s.Value))
			}
		}
		if got, err := ReadKey(datasetWith(list...)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("read %v, %v", got, err)
		}
		list[0].Value = list[0].Value[4:]
		for _, damaged := range [][]zfs.Setting{list, list[1:]} {
			if _, err := ReadKey(datasetWith(damaged...)); fault.Kind(err) != fault.Precondition {
				t.Fatalf("a damaged record gives %v", err)
			}
		}
	})
}

func FuzzKeyRecord(f *testing.F) {
	f.Add(`{"id":"a","current":{"kms":"a","keyID":"1","ciphertext":"AA=="}}`, "")
	f.Add(`{"parts":1,"sha256":"a"}`, "e30=")
	f.Add(`{"parts":-1}`, "")
	f.Fuzz(func(t *testing.T, head, part string) {
		k, err := ReadKey(datasetWith(zfs.Setting{Name: volume.PropKey, Value: head}, zfs.Setting{Name: volume.PropKey + ".a.0", Value: part}))
		if (err == nil) != (len(k.Current.Ciphertext) > 0) {
			t.Errorf("read %v, %v", k, err)
		}
	})
}
