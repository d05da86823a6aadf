package daemon

import (
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/directory"
)

func TestLaggardsIncludeDisconnectedNodes(t *testing.T) {
	now := time.Now()
	got := laggards([]directory.Subscriber{
		{Node: "done", LastACK: now, Pending: []string{"other"}},
		{Node: "slow", LastACK: now, Pending: []string{"tank"}},
		{Node: "broken", Pending: []string{"tank"}, Error: "no nftables"},
	}, "tank", []string{"done", "slow", "gone"})
	if want := []string{"slow", "broken (no nftables)", "gone (not subscribed)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestANodeIsSubscribedOnlyAfterAnAcknowledgement(t *testing.T) {
	got := unsubscribed([]directory.Subscriber{{Node: "done", LastACK: time.Now()}, {Node: "silent"}}, []string{"done", "silent", "gone"})
	if want := []string{"silent", "gone"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
