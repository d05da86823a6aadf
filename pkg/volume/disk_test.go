package volume

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestDiskKeysRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := iscsi()
		c.Format = rapid.SampledFrom([]Format{FormatIfBlank, FormatNever}).Draw(t, "format")
		c.Zeroed = rapid.Bool().Draw(t, "zeroed")
		c.Root = &Root{rapid.Uint32().Draw(t, "uid"), rapid.Uint32().Draw(t, "gid"), rapid.Uint32Max(0o7777).Draw(t, "mode")}
		if got, err := ParsePublishContext(c.Map()); err != nil || !cmp.Equal(c, got) {
			t.Fatalf("got %+v, %v, want %+v", got, err, c)
		}
	})
}

func FuzzDiskKeys(f *testing.F) {
	for _, root := range []string{"0:0:0777", "", "0:0:777", "-1:0:0777", "0:0:17777", "0:0:0777 x"} {
		f.Add("never", root)
		f.Add("always", root)
	}
	f.Fuzz(func(t *testing.T, format, root string) {
		m := iscsi().Map()
		m[KeyFormat], m[KeyRoot] = format, root
		c, err := ParsePublishContext(m)
		if errors.Is(err, fault.Invalid) {
			return
		}
		if format == "resume" {
			m[KeyFormat] = "never"
		}
		if err != nil || !cmp.Equal(m, c.Map()) || c.Root.Mode > 0o7777 || m[KeyFormat] != "never" {
			t.Fatalf("%q and %q became %+v, %v", format, root, c, err)
		}
	})
}
