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

func nvmeContext(n NQNScheme, uuid, node string, id PublicationID) PublishContext {
	s := n.Subsystem(uuid, node, id)
	return PublishContext{
		Protocol: NVMe, NQN: s.NQN, Initiator: s.Host(), Serial: uuid, Publication: id,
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
		for _, id := range []PublicationID{0, 1 + PublicationID(random.Uint64N(maxPublicationID)), maxPublicationID} {
			want := nvmeContext(n, uuid, node, id)
			got, err := ParsePublishContext(want.Map())
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("got %+v, want %+v: %v", got, want, err)
			}
			if s, ok := n.ParseSubsystem(got.NQN); !ok || s != n.Subsystem(uuid, node, id) || s.Publication != id {
				t.Errorf("%s gives %+v", got.NQN, s)
			}
		}
	}
}

func TestNVMeNamesCannotCarryOptions(t *testing.T) {
	for _, key := range []string{KeyNQN, KeyInitiator} {
		for _, suffix := range []string{",traddr=192.0.2.9", "\n", "/.."} {
			m := nvmeContext(nvmeNames, nvmeUUID, "a", 0).Map()
			m[key] += suffix
			if _, err := ParsePublishContext(m); err == nil {
				t.Errorf("%s is accepted with %q", key, suffix)
			}
		}
	}
}

func FuzzParseSubsystem(f *testing.F) {
	for _, nqn := range []string{nvmeNames.Subsystem(nvmeUUID, "a", 0).NQN, nvmeNames.Subsystem(nvmeUUID, "a", 7).NQN, nvmeNames.Subsystem(nvmeUUID, "a", 0).Host(), nvmeNames.Base() + "2:" + nvmeUUID + ":a"} {
		f.Add(nqn)
	}
	f.Fuzz(func(t *testing.T, nqn string) {
		if s, ok := nvmeNames.ParseSubsystem(nqn); ok && (!strings.HasPrefix(nqn, nvmeNames.Subsystem(s.UUID, s.Node, 0).NQN) || strings.ContainsAny(s.Node, ":/,\n")) {
			t.Errorf("%q gives %+v", nqn, s)
		}
	})
}
