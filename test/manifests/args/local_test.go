package args

import (
	"fmt"
	"strings"
	"testing"
)

const poolWithoutAddress = "pools: [{name: tank, parent: tank/csi}]\n"

func TestALocalOnlyHostNeedsNoAddress(t *testing.T) {
	for values, want := range map[string]int{"": 2, "defaults: '0.4'": 2} {
		objects, err := chart(t, poolWithoutAddress+"localOnly: 'Yes'\n"+values)
		if err != nil {
			t.Fatalf("%s: %v", values, err)
		}
		got := 0
		for _, p := range podsOf(t, objects) {
			if load(t, p).LocalOnly {
				got++
			}
		}
		if got != want {
			t.Errorf("%s: %d pods are local-only, want %d", values, got, want)
		}
	}
}

func TestOtherHostsNeedAnAddress(t *testing.T) {
	for _, values := range []string{"", "localOnly: 'no'", "localAccess: true"} {
		if _, err := chart(t, poolWithoutAddress+values); !strings.Contains(fmt.Sprint(err), "pools[0].addresses is missing") {
			t.Errorf("%s: got %v", values, err)
		}
	}
}
