package zfs

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestDecodeNvlist(t *testing.T) {
	end := make([]byte, nvEndBytes)
	packed := appendPair(nvHeader(), "guid", nvList, 1, make([]byte, nvListBytes))
	packed = slices.Concat(appendPair(packed, "value", nvUint64, 1, binary.NativeEndian.AppendUint64(nil, 7)), end)
	packed = appendPair(packed, "bytes", nvUint8Array, 3, []byte{1, 2, 3})
	packed = slices.Concat(appendPair(packed, "text", nvString, 1, []byte("a\tb\n\x00")), end)
	want := nvlist{"guid": nvlist{"value": uint64(7)}, "bytes": nil, "text": "a\tb\n"}
	if got, err := decodeNvlist(packed, keepAll); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
	got, err := decodeNvlist(packed, func(name []byte) bool { return string(name) == "text" })
	if err != nil || !reflect.DeepEqual(got, nvlist{"text": want["text"]}) {
		t.Errorf("with a filter: got %v, %v", got, err)
	}
	bad := [][]byte{
		append([]byte{1}, packed[1:]...), // XDR
		slices.Concat(appendPair(nvHeader(), "lists", nvListArray, 1, nil), end, end),
		slices.Concat(appendPair(nvHeader(), "short", nvUint64, 1, nil), end),
	}
	for n := range packed {
		bad = append(bad, packed[:n])
	}
	for _, b := range bad {
		if got, err := decodeNvlist(b, keepAll); err == nil {
			t.Errorf("%x is decoded as %v", b, got)
		}
	}
}

// fixedModule returns the same response to each request.
type fixedModule struct {
	list nvlist
	err  error
}

func (m fixedModule) properties(string) (nvlist, error)   { return m.list, m.err }
func (m fixedModule) loadKey(string, []byte) error        { return m.err }
func (fixedModule) loadID() uint64                        { return 0 }
func (fixedModule) isLastEvent(uint64) bool               { return false }
func (fixedModule) damage(string) (Damage, error)         { return Damage{}, nil }
func (fixedModule) poolProperties(string) (nvlist, error) { return nil, nil }

func (m fixedModule) children(_ context.Context, _ string, found func(string, nvlist)) error {
	found("tank/v", m.list)
	return m.err
}

func TestZFSRunsUnlessTheResponseIsUnderstood(t *testing.T) {
	local := func(value any) nvlist { return nvlist{"value": value, "source": "tank/v"} }
	filesystem := func(property string, value any) nvlist {
		return nvlist{"type": local(objsetFilesystem), "tarn:name": local("module"), property: local(value)}
	}
	for name, c := range map[string]struct {
		module fixedModule
		want   string
	}{
		"understood":          {fixedModule{list: filesystem("canmount", uint64(2))}, "module"},
		"an error":            {fixedModule{list: filesystem("canmount", uint64(2)), err: unix.EAGAIN}, "command"},
		"an empty list":       {fixedModule{list: nvlist{}}, "command"},
		"an unknown word":     {fixedModule{list: filesystem("canmount", uint64(3))}, "command"},
		"an unknown type":     {fixedModule{list: filesystem("tarn:node.a", nil)}, "command"},
		"a zvol without size": {fixedModule{list: filesystem("type", objsetZvol)}, "command"},
		"its own mountpoint":  {fixedModule{list: filesystem("mountpoint", "/v")}, "command"},
	} {
		client, _ := scripted(t, map[string]string{"zfs get": "tank/v\ttarn:name\tcommand\tlocal\n"})
		client.module = c.module
		d, err := client.Lookup(t.Context(), "tank/v")
		if got, _ := d.Local("tarn:name"); err != nil || got != c.want {
			t.Errorf("%s: read by the %q, %v, want the %s", name, got, err, c.want)
		}
		list, err := client.ScanChildren(t.Context(), "tank", func(Dataset) {})
		if err != nil || len(list) != 1 || list[0].properties["tarn:name"].Value != c.want {
			t.Errorf("%s: the children are %v, %v, want one from the %s", name, list, err, c.want)
		}
	}
}

func TestOnlyKnownModulesGetRequests(t *testing.T) {
	for version, want := range map[string]error{"2.1.11-1\n": unix.ENOENT, "2.4.4-1\n": unix.ENOENT, "2.0.7\n": errors.ErrUnsupported, "2.10.0\n": errors.ErrUnsupported} {
		dir := t.TempDir()
		m := hostModule{device: filepath.Join(dir, "missing"), versionFile: filepath.Join(dir, "version")}
		if err := os.WriteFile(m.versionFile, []byte(version), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := m.properties("tank/v"); !errors.Is(err, want) {
			t.Errorf("version %q: %v, want %v", version, err, want)
		}
	}
}

func TestSpaceRunsZFSWithoutTheDeviceOrANumber(t *testing.T) {
	for _, m := range []fixedModule{{err: unix.ENOENT}, {list: nvlist{"used": nvlist{"value": uint64(1)}}}} {
		client, _ := scripted(t, map[string]string{"zfs get": "tank/v\tused\t7\t-\n"})
		client.module = m
		if got, err := client.Space(t.Context(), "tank/v"); err != nil || got.UsedBytes != 7 {
			t.Errorf("%v: got %+v, %v, want the command's result", m, got, err)
		}
	}
}
