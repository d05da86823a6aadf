package kubectl

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestQuantityBytesReadsEachFormOfTheAPIServer(t *testing.T) {
	for text, want := range map[string]int64{
		"1Gi": 1 << 30, "1.5Gi": 3 << 29, "10G": 1e10, "5e9": 5e9, "1E": 1e18, "1181116006400m": 1181116007, "4096": 4096,
		"": 0, "Gi": 0, "1GB": 0, "-1Gi": 0, "1.2.3": 0, "9Ei": 0,
	} {
		if got, err := QuantityBytes(text); got != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %d and %v, want %d", text, got, err, want)
		}
	}
}

func TestQuantityBytesAgreesAcrossUnits(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		n := random.Int64N(1 << 30)
		for text, want := range map[string]int64{fmt.Sprint(n, "Mi"): n << 20, fmt.Sprint(n, "k"): n * 1000, fmt.Sprint(n, "e3"): n * 1000, fmt.Sprint(n, "m"): (n + 999) / 1000} {
			if got, err := QuantityBytes(text); got != want || err != nil {
				t.Fatalf("%q: got %d and %v, want %d", text, got, err, want)
			}
		}
	}
}

func FuzzQuantityBytes(f *testing.F) {
	f.Add("1.5Gi")
	f.Add("5e-9")
	f.Fuzz(func(t *testing.T, text string) {
		bytes, err := QuantityBytes(text)
		again, againErr := QuantityBytes(fmt.Sprint(bytes))
		if err != nil && bytes != 0 || again != bytes || againErr != nil {
			t.Errorf("%q gives %d and %v, and that number gives %d and %v", text, bytes, err, again, againErr)
		}
	})
}
