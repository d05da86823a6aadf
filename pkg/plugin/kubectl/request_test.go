package kubectl

import "testing"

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
