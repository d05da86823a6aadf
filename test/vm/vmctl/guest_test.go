package main

import (
	"slices"
	"testing"
)

func TestSlowTimeAppliesOnlyToEmulation(t *testing.T) {
	for _, test := range []struct {
		option    string
		kvm, want bool
	}{{"--slow-time", false, true}, {"--slow-time", true, false}, {"--cached", false, false}} {
		o, err := parseRun([]string{test.option, "--", "true"})
		if err != nil {
			t.Fatal(err)
		}
		if args := (&guest{options: o}).arguments(test.kvm); slices.Contains(args, "-icount") != test.want {
			t.Errorf("%+v: qemu gets %q", test, args)
		}
	}
}
