package machines

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func signed(ca *certs.Authority, record Record) Roster {
	r := Roster{}
	return must(r, r.Put(ca, record))
}

func TestMergeIsIndependentOfOrder(t *testing.T) {
	ca, other := must(certs.NewAuthority()), must(certs.NewAuthority())
	for seed := range uint64(50) {
		random, want := rand.New(rand.NewPCG(seed, 0)), map[string]Record{}
		var parts []Roster
		for range 8 {
			name := fmt.Sprint("n", random.IntN(3))
			r := Record{Serial: 9 + random.Int64N(3), Removal: &Removal{Name: name, IsLifted: random.IntN(2) == 0}}
			if old := want[name]; r.Serial > old.Serial || r.Serial == old.Serial && !r.Removal.IsLifted {
				want[name] = r
			}
			parts = append(parts, signed(ca, r), signed(other, Record{Removal: r.Removal}))
		}
		for len(parts) > 1 {
			random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
			sum := Roster{}
			sum.Merge(ca.Certificate(), parts[0])
			sum.Merge(ca.Certificate(), parts[1])
			if sum.Merge(ca.Certificate(), parts[0]) {
				t.Fatalf("seed %d: a repeated merge changed the roster", seed)
			}
			parts = append(parts[2:], sum)
		}
		for name, r := range want {
			if got := parts[0]; got.IsRemoved(name) == r.Removal.IsLifted || got.Subject(certs.Node, name).Epoch != r.Serial {
				t.Fatalf("seed %d: %s lacks the record %d %+v", seed, name, r.Serial, r.Removal)
			}
		}
	}
}

// FuzzMerge gives any record a genuine signature of another record.
func FuzzMerge(f *testing.F) {
	ca := must(certs.NewAuthority())
	genuine := signed(ca, Record{Serial: 5, Removal: &Removal{Name: "n"}})["removal/n"].envelope
	f.Add("settings", genuine.Data)
	f.Add("removal/n", []byte(`{"serial":6,"removal":{"name":"n","isLifted":true}}`))
	f.Add("", []byte("null"))
	f.Fuzz(func(t *testing.T, key string, data []byte) {
		for _, signature := range [][]byte{genuine.Signature, nil} {
			got, received := Roster{}, Roster{}
			err := json.Unmarshal(must(json.Marshal(map[string]map[string][]byte{key: {"data": data, "signature": signature}})), &received)
			isGenuine := signature != nil && bytes.Equal(data, genuine.Data)
			if got.Merge(ca.Certificate(), received) != isGenuine || got.IsRemoved("n") != isGenuine {
				t.Fatalf("the roster is %v after %q: %v", got, data, err)
			}
		}
	})
}
