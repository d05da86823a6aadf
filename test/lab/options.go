//go:build vm

package lab

import (
	"cmp"
	"os"
	"strconv"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// NumberFrom returns the positive number in an environment variable.
func NumberFrom(t *testing.T, variable, byDefault string) int {
	t.Helper()
	n, err := strconv.Atoi(cmp.Or(os.Getenv(variable), byDefault))
	if err != nil || n < 1 {
		t.Fatalf("%s is %q: set it to a positive number", variable, os.Getenv(variable))
	}
	return n
}

// DiskProtocol is the protocol of the writers' disks in TestMigrate and in the failover tests. diskSettings enables it on a host.
var (
	DiskProtocol = realdaemon.DiskProtocol()
	diskSettings = realdaemon.SettingsFor(DiskProtocol)
)
