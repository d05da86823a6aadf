package check

import (
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

func TestInstanceOfAnotherDaemon(t *testing.T) {
	for parent, status := range map[string]Status{"tank/csi": OK, "tank/other": Fail} {
		c := newTestChecker(t, nil, tools{})
		daemon, err := c.cfg.InstanceLock()
		if err != nil {
			t.Fatal(err)
		}
		daemon.Dir, daemon.Parents = c.host.path(lock.HostDir), []string{parent}
		if err := daemon.Take(); err != nil {
			t.Fatal(err)
		}
		want(t, c.instance(), status)
		if err := daemon.Close(); err != nil {
			t.Fatal(err)
		}
		want(t, c.instance(), OK)
	}
}

func TestWorldWritableDirectory(t *testing.T) {
	c := newTestChecker(t, files{"run/tarn/": ""}, tools{})
	want(t, c.directories(), OK)
	if err := os.Chmod(c.host.path("run/tarn"), 0o777); err != nil {
		t.Fatal(err)
	}
	want(t, c.directories(), Warn, "/run/tarn", "runDir")
}
