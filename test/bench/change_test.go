package main

import (
	"fmt"
	"testing"
	"time"
)

func TestRegressions(t *testing.T) {
	noisy := change{"noisy", summary{100, 1}, summary{100, 1}, summary{110, 1}}
	for _, test := range []struct {
		current []cost
		want    string
	}{
		{[]cost{{109 * time.Millisecond, 2}}, "<nil>"},
		{[]cost{{time.Minute, 9}, {time.Minute, 1}, {time.Millisecond, 2}}, "<nil>"},
		{[]cost{{112 * time.Millisecond, 2}}, "call takes 1.12 times as long, and the spread is 1.10"},
		{[]cost{{time.Millisecond, 3}}, "call starts 3 processes instead of 2"},
	} {
		earlier := []cost{{100 * time.Millisecond, 2}}
		if got := fmt.Sprint(regressions([]change{changeOf("call", [3][]cost{test.current, earlier, earlier}, fastest), noisy})); got != test.want {
			t.Errorf("%v gives %q, want %q", test.current, got, test.want)
		}
	}
}

func TestWholeLifeShowsOccasionalDelays(t *testing.T) {
	steady := []cost{{time.Second, 1}, {time.Second, 1}}
	delayed := []cost{{time.Second, 1}, {3 * time.Second, 1}}
	got := changeOf("life", wholeLives([][3][]cost{{delayed, steady, steady}, {steady, steady, steady}}), mean)
	if want := (change{"life", summary{3000, 2}, summary{2000, 2}, summary{2000, 2}}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
