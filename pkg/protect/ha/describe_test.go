package ha

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
)

// invalidHostValues has values for each key of a host in the list. Package config refuses most, and Listed the rest.
var invalidHostValues = map[string][]string{
	"name":                    {"nas_2", strings.Repeat("n", 65)},
	"address":                 {"nas.lan", "''", "192.0.2.11/24", "127.0.0.1", "[a, b]"},
	"replicationAddress":      {"nas.lan", "127.0.0.1"},
	"directoryPort":           {"70000"},
	"routerPort":              {"http"},
	"inCluster":               {"maybe", "true"},
	"pools.name":              {"Tank", "''", "1st", "retired", "tank"},
	"pools.parent":            {"vault", "/mnt/vault", "tank/csi/below"},
	"pools.addresses":         {"nas.lan"},
	"pools.iscsiPort":         {"-1"},
	"pools.nvmePort":          {"70000", "3260"},
	"pools.multipath":         {"maybe"},
	"pools.chap":              {"always"},
	"pools.standbyEvery":      {"often", "1s", "-1h", "30d"},
	"pools.labels":            {"fast", "{media: a b}"},
	"pools.zone":              {"a b"},
	"pools.cordoned":          {"maybe"},
	"failover.disks":          {"/dev/sda", "[/dev/disk/by-id/b, /dev/disk/by-id/b]"},
	"failover.protectedCache": {"maybe"},
	"failover.sharedDisks":    {"maybe"},
	"failover.witness":        {"nas.lan"},
	"failover.watchdog":       {"yes"},
	"failover.timeout":        {"soon", "1h"},
	"failover.nfsLocks":       {"maybe"},
}

// loadListed reads a list as storage-1 does, after a change to one key of its partner.
func loadListed(key, value string) error {
	entry := map[string]string{"name": "storage-2", "address": "192.0.2.11", "pools.name": "vault", "pools.nvmePort": "4421", "failover.disks": "/dev/disk/by-id/b"}
	entry[key] = value
	keys := map[string]string{}
	for path, value := range entry {
		parent, name, isNested := strings.Cut(path, ".")
		if !isNested {
			parent, name = "", path
		}
		keys[parent] += name + ": " + value + ", "
	}
	const pools = "pools: [{name: tank}, {name: vault, nvmePort: 4421}]"
	text := fmt.Sprintf(`{mode: controller, hostName: storage-1, protocols: [iscsi, nvme], retiredPools: retired, hosts: [
  {name: storage-1, address: 192.0.2.10, %s, failover: {disks: /dev/disk/by-id/a, witness: 192.0.2.9, timeout: 5s}},
  {%s pools: [{name: tank}, {%s}], failover: {%s}},
  {name: storage-3, address: 192.0.2.12, %[1]s}]}`, pools, keys[""], keys["pools"], keys["failover"])
	c := config.Default()
	if err := cmp.Or(c.Parse("file", text), c.Complete()); err != nil {
		return err
	}
	_, err := Listed(c)
	return err
}

func TestAMistakeInTheListNamesItsHostAndKey(t *testing.T) {
	if err := loadListed("name", "storage-2"); err != nil {
		t.Fatal(err)
	}
	for key, values := range invalidHostValues {
		for _, value := range values {
			err := loadListed(key, value)
			message := fmt.Sprint(err)
			place := "hosts: storage-2: "
			if key == "name" && !strings.Contains(message, "hosts: "+value+": ") {
				place = "hosts: entry 2: "
			} else if key == "name" {
				place = "hosts: " + value + ": "
			}
			_, mistake, _ := strings.Cut(message, place)
			words := strings.FieldsFunc(strings.ReplaceAll(mistake, "hosts.", ""), func(r rune) bool { return r == ' ' || r == ':' })
			if !slices.Contains(words, key) || strings.Contains(mistake, "line ") != strings.HasPrefix(message, "file: ") {
				t.Errorf("%s: %s gives: %v", key, value, err)
			}
		}
	}
}

func TestAZFSPoolThatCannotFailOverNamesItsHostAndKey(t *testing.T) {
	c := config.Default()
	err := cmp.Or(c.Parse("file", `{mode: controller, hostName: b, hosts: [
  {name: a, address: 192.0.2.10, pools: {name: tank}, failover: {sharedDisks: true, witness: 192.0.2.9}},
  {name: b, address: 192.0.2.11, pools: {name: tank, parent: my.pool/csi}, failover: {sharedDisks: true}}]}`), c.Complete())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Listed(c); !strings.HasPrefix(fmt.Sprint(err), `hosts: b: the start of pools.parent is "my.pool"`) {
		t.Errorf("got %v", err)
	}
}

func TestEachKeyOfAHostHasAnInvalidValue(t *testing.T) {
	var keys []string
	for prefix, part := range map[string]any{"": config.Host{}, "pools.": config.HostPool{}, "failover.": config.Failover{}} {
		for _, field := range reflect.VisibleFields(reflect.TypeOf(part)) {
			if key := field.Tag.Get("yaml"); key != "pools" && key != "failover" {
				keys = append(keys, prefix+key)
			}
		}
	}
	slices.Sort(keys)
	if tested := slices.Sorted(maps.Keys(invalidHostValues)); !slices.Equal(keys, tested) {
		t.Errorf("a host has the keys %v, and the table has %v", keys, tested)
	}
}
