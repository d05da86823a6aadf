package main

import (
	"slices"
	"strings"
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

func TestCoarseTimeDisablesFineTimers(t *testing.T) {
	for option, want := range map[string]bool{"--coarse-time": true, "--cached": false} {
		o, err := parseRun([]string{option, "--", "true"})
		if err != nil {
			t.Fatal(err)
		}
		if args := strings.Join((&guest{options: o}).arguments(false), " "); strings.Contains(args, " highres=off") != want {
			t.Errorf("%s: qemu gets %s", option, args)
		}
	}
}

func TestOnlyAnEmulatedCPULacksCMPXCHG16B(t *testing.T) {
	for _, test := range []struct {
		option string
		kvm    bool
		want   string
	}{{"--cached", false, "Nehalem,-cx16"}, {"--slow-time", false, "Nehalem,-cx16"}, {"--cached", true, "host"}} {
		o, err := parseRun([]string{test.option, "--", "true"})
		if err != nil {
			t.Fatal(err)
		}
		args := (&guest{options: o}).arguments(test.kvm)
		if cpu := args[slices.Index(args, "-cpu")+1]; cpu != test.want {
			t.Errorf("%+v: the CPU is %s", test, cpu)
		}
	}
}
