package volume

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

func TestPublicationIDsIncreaseWithAnyClock(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	var last PublicationID
	for range 1000 {
		now := time.Unix(random.Int64N(1<<33)-1<<30, 0)
		next := last.Next(now)
		if parsed, ok := ParsePublicationID(next.String()); !ok || parsed != next || next <= last || int64(next) < now.UnixMilli() {
			t.Fatalf("at %s, %d is followed by %d, which is read as %d", now, last, next, parsed)
		}
		last = next
	}
}

func TestInitiatorsOfPublicationsDifferAndFit(t *testing.T) {
	n := IQNScheme{"iqn.2026-01.example:" + strings.Repeat("a", maxBase-len("iqn.2026-01.example:"))}
	for length := 1; length <= MaxNodeName; length++ {
		node := strings.Repeat("n", length)
		for _, id := range []PublicationID{0, 1, 1799462400000, maxPublicationID} {
			name := n.Initiator(node, id)
			if got, ok := n.PublicationOf(name, node); !ok || got != id || !validIQN(name) {
				t.Errorf("%s gives %d, %t, want %d", name, got, ok, id)
			}
			if _, ok := n.PublicationOf(name, "other"); ok {
				t.Errorf("%s counts as the name of another node", name)
			}
		}
	}
}

func FuzzParsePublicationID(f *testing.F) {
	for _, text := range []string{"", "0", "01", "+1", "1799462400000", "1000000000000000"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		id, ok := ParsePublicationID(text)
		if ok != (id > 0) || ok && (id.String() != text || id > maxPublicationID) {
			t.Errorf("%q gives %d, %t", text, id, ok)
		}
	})
}
