package zfs

import (
	"strings"
	"testing"
)

func TestParseGet(t *testing.T) {
	out := "tank/csi/v\tused\t98304\t-\n" +
		"tank/csi/v\tquota\tnone\tdefault\n" +
		"tank/csi/v\torigin\t-\t-\n" +
		"tank/csi/v\tmountpoint\t/tank/csi/v\tinherited from tank\n" +
		"tank/csi/v\ttarn:empty\t\tlocal\n" +
		"tank/csi/w x\trefquota\t1048576\tlocal\n"
	list, ok := parseChecked(repeatValues(out))
	if !ok || len(list) != 2 || list[0].Name != "tank/csi/v" || list[1].Name != "tank/csi/w x" {
		t.Fatalf("ok %t: %v", ok, list)
	}
	d := list[0]
	if d.Bytes("used") != 98304 || d.Bytes("quota") != 0 || d.Bytes("origin") != 0 || d.Bytes("missing") != 0 {
		t.Errorf("numbers: %v", d)
	}
	if _, ok := d.Value("origin"); ok {
		t.Error("a dash is a value")
	}
	if v, ok := d.Own("tarn:empty"); !ok || v != "" {
		t.Errorf("an empty value is %q, %t", v, ok)
	}
	if p := d.properties["mountpoint"]; p != (Property{"/tank/csi/v", "inherited"}) {
		t.Errorf("mountpoint: %v", p)
	}
}

// C14: unexpected output is an error. It never makes a dataset look unmarked or absent.
func TestUnexpectedOutputIsRefused(t *testing.T) {
	const good = "tank/v\tused\t1\t-\t1\n"
	for _, odd := range []string{"\n", "tank/v\ta:b\t1\t-\n", "tank/v\ta:b\t1\t-\t2\n", "tank/v\ta:b\t1\t-\t1\t1\n", good} {
		if _, ok := parseChecked(good + odd); ok {
			t.Errorf("parseChecked accepted %q", odd)
		}
		if _, err := parseKeys(odd); err == nil {
			t.Errorf("parseKeys accepted %q", odd)
		}
	}
	const frame = "tank/v\tx:sep\t-\t-\ntank/v\ta:b\tlocal\t1\n"
	for name, out := range map[string]string{
		"no separator":            "tank/v\ta:b\tlocal\t1\n",
		"a truncated record":      strings.TrimSuffix(frame, "\n"),
		"a duplicate":             frame + frame,
		"another dataset":         strings.Replace(frame, "tank/v", "tank/w", 1),
		"a separator that is set": frame + "tank/v\tx:sep\tlocal\t1\ntank/v\tc:d\tlocal\t1\n",
	} {
		if parseFramed(out, "x:sep", map[key]bool{{"tank/v", "a:b"}: true}, &builder{index: map[string]int{}}) == nil {
			t.Errorf("parseFramed accepted %s", name)
		}
	}
}
