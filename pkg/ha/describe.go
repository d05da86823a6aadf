package ha

import (
	"cmp"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/config"
)

// Describe returns the content of File for the result of config.Hosts.Pair.
func Describe(pair config.Hosts, zpool string) (string, error) {
	a, b := pair[0].Failover, pair[1].Failover
	var hosts []Host
	for _, h := range pair {
		hosts = append(hosts, Host{h.Name, h.Address, h.ReplicationAddress, h.Failover.Disks, h.Failover.ProtectedCache})
	}
	settings := map[string]any{"pool": zpool, "hosts": hosts, "sharedDisks": a.SharedDisks || b.SharedDisks}
	for key, both := range map[string][]string{
		"witness": {a.Witness, b.Witness}, "watchdog": {a.Watchdog, b.Watchdog}, "timeout": {a.Timeout, b.Timeout}, "nfsLocks": {a.NFSLocks, b.NFSLocks},
	} {
		if settings[key] = cmp.Or(both...); both[1] != "" && both[1] != settings[key] {
			return "", fmt.Errorf("hosts: failover.%s differs between %s and %s: set it only once", key, pair[0].Name, pair[1].Name)
		}
	}
	text, err := config.Encode(settings)
	if err == nil {
		_, err = Parse(text)
	}
	if err != nil {
		return "", fmt.Errorf("hosts: failover of %s and %s: %w", pair[0].Name, pair[1].Name, err)
	}
	return text, nil
}
