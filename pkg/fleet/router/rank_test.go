package router

import "testing"

func TestPoolsAreDrawnInProportionToTheirFreeSpace(t *testing.T) {
	list := []candidate{{freeBytes: 0}, {freeBytes: 1 << 40}, {freeBytes: 3 << 40}}
	for i, name := range []string{"full", "small", "large"} {
		list[i].Name, list[i].params.Protocol = name, "nfs"
	}
	wins := map[string]int{}
	for range 10000 {
		wins[rank(list, 1<<30, "", nil)[0]]++
	}
	// The standard deviation is 43.
	if wins["full"] > 0 || wins["small"] < 2200 || wins["small"] > 2800 {
		t.Errorf("got %v, want a quarter in the small pool and the rest in the large one", wins)
	}
}
