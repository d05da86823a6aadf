package iscsi

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

func TestAttachSurvivesDatabaseFaults(t *testing.T) {
	const record = "/nodes/" + testIQN + "/192.0.2.10,3260"
	for name, files := range map[string]map[string]string{
		"login succeeds and exits with 6":  {"after login.mode": "6"},
		"login fails once with 6":          {"login cut.mode": "6"},
		"logout succeeds and exits with 6": {"logout.mode": "6"},
		"stale lock":                       {"lock.write": "held"},
		"node record in the old database":  {"old" + record: "# BEGIN RECORD 2.1.8\n# END RECORD\n"},
		"interface in the old database":    {"old/ifaces/" + interfaceName(testInitiator): "iface.initiatorname = " + testInitiator + "\n"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.serve(map[string]server{testPortal: withCHAP()})
			for path, content := range files {
				w.set(path, content)
			}
			a := w.attacher(io.Discard)
			a.databases = []string{w.path("old"), w.path("etc")}
			if _, err := a.Attach(ctx, testTarget(), credentials); err != nil {
				t.Fatal(err)
			}
			if err := a.Detach(ctx, testTarget()); err != nil {
				t.Fatal(err)
			}
			w.nothingLeft(t, name)
		})
	}
}

func TestExit6WithoutASessionFails(t *testing.T) {
	w := newWorld(t)
	w.set("login.mode", "6")
	if _, err := w.attacher(io.Discard).Attach(ctx, testTarget(), nil); !errors.Is(err, fault.Unavailable) {
		t.Error(err)
	}
	w.nothingLeft(t, "exit 6")
}

// Other programs on the node need iscsiadm too, so the lock cannot wait for a retry.
func TestKilledIscsiadmLeavesNoLock(t *testing.T) {
	w, a := attached(t)
	w.set("logout.mode", "hang with the lock")
	call, cancel := context.WithCancel(ctx)
	locked := make(chan error, 1)
	go func() {
		defer cancel()
		locked <- testpoll.Wait(ctx, "the lock", testpoll.Done(func() (bool, error) { return w.get("lock.write") != "", nil }))
	}()
	if err := a.Detach(call, testTarget()); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if err := <-locked; err != nil || w.get("lock.write") != "" {
		t.Errorf("the lock remains, or was never taken: %v", err)
	}
}

func TestLockIsRemovedOnlyWhenStale(t *testing.T) {
	for name, c := range map[string]struct {
		age             time.Duration
		process         string
		retaken, remove bool
	}{
		"young":                  {process: "iscsid"},
		"orphaned":               {age: time.Minute, process: "iscsid", remove: true},
		"owner may run":          {age: time.Minute, process: "iscsiadm"},
		"older than any owner":   {age: time.Hour, process: "iscsiadm", remove: true},
		"taken by another owner": {age: time.Hour, retaken: true},
	} {
		w := newWorld(t)
		w.set("lock.write", "held")
		w.set("proc/7/comm", c.process+"\n")
		l := databaseLock{path: w.path("lock.write"), orphanAge: time.Minute, maxAge: time.Hour}
		held, err := l.current()
		must(err)
		l.seen, l.since = held, time.Now().Add(-c.age)
		if c.retaken {
			w.set("lock.write", "held")
		}
		released, err := l.pollRelease(held, w.path("proc"))
		if removed := w.get("lock.write") == ""; err != nil || removed != c.remove || released != (c.remove || c.retaken) {
			t.Errorf("%s: released %v, removed %v, %v", name, released, removed, err)
		}
	}
}
