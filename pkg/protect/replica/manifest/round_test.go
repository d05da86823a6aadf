package manifest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNamesOfRounds(t *testing.T) {
	prefix := PairPrefix("1", "23")
	if prefix != PairPrefix("23", "1") || prefix == PairPrefix("12", "3") {
		t.Errorf("%s does not identify its pair", prefix)
	}
	before := time.Now().Truncate(time.Second)
	name := NewRound(prefix)
	if !roundPattern().MatchString(name) || prefixOf(name) != prefix || name == NewRound(prefix) {
		t.Errorf("%s is invalid or not unique", name)
	}
	if at, err := TimeOf(name); err != nil || at.Before(before) || at.After(time.Now()) {
		t.Errorf("%s has the time %s: %v", name, at, err)
	}
	if _, err := TimeOf(prefix + "1234"); err == nil {
		t.Error("a GUID has a time")
	}
}

func TestAddRound(t *testing.T) {
	got := AddRound(strings.Fields("b.1 c.1 b.2 b.3 b.4"), "b.2", "b.5")
	if want := strings.Fields("c.1 b.2 b.4 b.5"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for receiver := range maxRounds {
		got = AddRound(got, "", fmt.Sprint(receiver, ".1"))
	}
	if len(got) != maxRounds || got[0] != "0.1" {
		t.Errorf("%q are not the latest rounds", got)
	}
}

func TestHasReached(t *testing.T) {
	for round, want := range map[string]bool{
		"b.20260102-120000-x": true, "b.20260102-115959-y": true,
		"b.20260102-120000-y": false, "b.20260102-120001-x": false, "c.20260102-115959-x": false, "b.1234": false, "": false,
	} {
		if got := HasReached([]string{"b.20260102-120000-x"}, round); got != want {
			t.Errorf("%q gives %t", round, got)
		}
	}
}
