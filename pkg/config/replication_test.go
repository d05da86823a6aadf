package config

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestEachHostFindsTheStandby(t *testing.T) {
	c, err := load(t, "--config="+file(t, listedHost+"replication: {bandwidthBytes: 50Mi}"))
	if err != nil || c.Replication.BandwidthBytes != 50<<20 {
		t.Fatalf("got %+v, %v", c.Replication, err)
	}
	for address, want := range map[string]string{"192.0.2.1": "[[2001:db8::2]:9803] true false", "2001:db8::2": "[192.0.2.1:9803] false false"} {
		_, others := c.Replication.Split([]net.Addr{&net.IPNet{IP: net.ParseIP(address)}})
		if got := fmt.Sprint(others, c.Replication.StandbyOf("tank", others).IsValid(), c.Replication.StandbyOf("other", others).IsValid()); got != want {
			t.Errorf("%s has %s, want %s", address, got, want)
		}
	}
}

func TestInvalidReplication(t *testing.T) {
	for text, want := range map[string]string{"bandwidthBytes: 50": "such as 50Mi", "port: 0": "such as 9803"} {
		if _, err := load(t, "--config="+file(t, listedHost+"replication: {"+text+"}")); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s gives %v, want %q", text, err, want)
		}
	}
}
