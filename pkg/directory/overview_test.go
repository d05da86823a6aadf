package directory

import (
	"errors"
	"testing"
)

func TestOverviewShowsConflictsAndSilentServers(t *testing.T) {
	reports := func(host string) []Report {
		return []Report{{Key: Key{"tank", "nfs"}, Host: host, State: Online, Addresses: []string{host + ":2049"}}}
	}
	got := NewOverview([]Answer{
		{Server: "a:1", Reports: reports("a"), Subscribers: []Subscriber{{Node: "two\nlines", Address: "n:1", Pending: []string{"tank"}}}},
		{Server: "b:1", Reports: reports("b")},
		{Server: "c:1", Err: errors.New("refused")},
	}).String()
	const want = `POOL  PROTOCOL  HOST  STATE   ADDRESSES
tank  nfs       a     online  a:2049
tank  nfs       b     online  b:2049

SUBSCRIBER  ADDRESS  DIRECTORY  LAST ACK  PENDING  ERROR
two lines   n:1      a:1        never     tank     -

Problem: several hosts claim pool tank: the pool is online on a and online on b: export the pool on all hosts but one

Problem: the directory at c:1 does not answer: refused
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
