package volume

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

const nvmeUUID = "0123456789abcdef0123456789abcdef"

var nvmeNames = NQNScheme{"nqn.2026-01.example:tarn"}

func nvmeContext(n NQNScheme, uuid, node string) PublishContext {
	return PublishContext{
		Protocol: NVMe, NQN: n.Subsystem(uuid, node), Initiator: n.Host(uuid, node), Serial: uuid,
		Portals: []string{"192.0.2.1:4420", "[2001:db8::1]:4420"}, CHAP: CHAPDerived, Multipath: true,
	}
}

func TestNVMeNamesSurviveThePublishContext(t *testing.T) {
	longest := "iqn.2026-01.example:" + strings.Repeat("a", 101)
	if _, err := (IQNScheme{longest + "a"}).NQN(); err == nil {
		t.Error("a prefix that leaves no room for a long node name is accepted")
	}
	n, err := IQNScheme{longest}.NQN()
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 1))
	for length := 1; length <= MaxNodeName; length++ {
		uuid, node := fmt.Sprintf("%016x%016x", random.Uint64(), random.Uint64()), strings.Repeat("n", length)
		want := nvmeContext(n, uuid, node)
		got, err := ParsePublishContext(want.Map())
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, want %+v: %v", got, want, err)
		}
		if u, name, ok := n.ParseHost(got.Initiator); !ok || u != uuid || name != node {
			t.Errorf("%s gives %q and %q", got.Initiator, u, name)
		}
	}
}

func TestNVMeNamesCannotCarryOptions(t *testing.T) {
	for _, key := range []string{KeyNQN, KeyInitiator} {
		for _, suffix := range []string{",traddr=192.0.2.9", "\n", "/.."} {
			m := nvmeContext(nvmeNames, nvmeUUID, "a").Map()
			m[key] += suffix
			if _, err := ParsePublishContext(m); err == nil {
				t.Errorf("%s is accepted with %q", key, suffix)
			}
		}
	}
}

func FuzzParseSubsystem(f *testing.F) {
	for _, nqn := range []string{nvmeNames.Subsystem(nvmeUUID, "a"), nvmeNames.Host(nvmeUUID, "a"), nvmeNames.Base() + "2:" + nvmeUUID + ":a"} {
		f.Add(nqn)
	}
	f.Fuzz(func(t *testing.T, nqn string) {
		if uuid, node, ok := nvmeNames.ParseSubsystem(nqn); ok && (nvmeNames.Subsystem(uuid, node) != nqn || strings.ContainsAny(node, ":/,\n")) {
			t.Errorf("%q gives %q and %q", nqn, uuid, node)
		}
	})
}
