//go:build guest

package iscsi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// open-iscsi's own defaults wait two minutes for each of these.
func TestGuestLoginIsBounded(t *testing.T) {
	l := export(t, size, portal4).allow(guestInitiator, nil)
	blackhole(t, 3999)
	for name, c := range map[string]struct {
		iqn, portal string
		most        time.Duration
	}{
		"unknown target":      {l.iqn + "0", portal4, 60 * time.Second},
		"nobody listens":      {l.iqn, "127.0.0.1:3998", 60 * time.Second},
		"packets are lost":    {l.iqn, "127.0.0.1:3999", 60 * time.Second},
		"name does not exist": {l.iqn, "nas.invalid", 60 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := guestContext(t)
			target := l.target(c.portal)
			target.IQN = c.iqn
			a := guestAttacher(io.Discard)
			begin := time.Now()
			_, err := a.Attach(ctx, target, nil)
			took := time.Since(begin).Round(time.Millisecond)
			t.Logf("%s: %v", took, err)
			if fault.Kind(err) != fault.Unavailable || took > c.most {
				t.Errorf("after %s: %v", took, err)
			}
			other := l
			other.iqn = c.iqn
			other.nothingLeft(name)
		})
	}
}

// blackhole drops packets to a local port.
func blackhole(t *testing.T, port int) {
	t.Helper()
	realhost.Sh(t, "nft", "add", "table", "inet", "tarnblackhole")
	realhost.Sh(t, "nft", "add", "chain", "inet", "tarnblackhole", "in", "{ type filter hook input priority 0 ; }")
	realhost.Sh(t, "nft", "add", "rule", "inet", "tarnblackhole", "in", "tcp", "dport", fmt.Sprint(port), "drop")
	t.Cleanup(func() { realhost.Sh(t, "nft", "delete", "table", "inet", "tarnblackhole") })
}

func TestGuestSecondPortalServes(t *testing.T) {
	l := export(t, size, portal4).allow(guestInitiator, nil)
	l.attachFor(guestAttacher(io.Discard), l.target("127.0.0.1:3998", portal4), nil)
}

func TestGuestTwoPortalsMakeOneSession(t *testing.T) {
	l := export(t, size, portal4, portal6).allow(guestInitiator, nil)
	a := guestAttacher(io.Discard)
	l.attachFor(a, l.target(portal4, portal6), nil)
	if s, err := a.sessions(l.iqn); err != nil || len(s) != 1 {
		t.Errorf("sessions: %+v, %v", s, err)
	}
}

// iscsiadm is killed at the deadline, but iscsid continues the login.
func TestGuestInterruptedLoginLeavesNoSession(t *testing.T) {
	l := export(t, size, portal4).allow(guestInitiator, nil)
	blackhole(t, 3999)
	a := guestAttacher(io.Discard)
	for _, c := range []struct {
		portal string
		after  time.Duration
	}{{"127.0.0.1:3999", 2 * time.Second}, {portal4, 500 * time.Millisecond}, {portal4, 2 * time.Second}} {
		ctx, cancel := context.WithTimeout(context.Background(), c.after)
		begin := time.Now()
		_, err := a.Attach(ctx, l.target(c.portal), nil)
		cancel()
		t.Logf("%s, deadline %s: returned after %s: %v", c.portal, c.after, time.Since(begin).Round(time.Millisecond), err)
		if err == nil {
			err = a.Detach(context.Background(), l.target(c.portal))
		} else if errors.Is(err, context.DeadlineExceeded) {
			err = nil
		}
		if err != nil {
			t.Error(err)
		}
		l.nothingLeft("cut login")
	}
	// iscsid must not open a session later.
	time.Sleep(5 * time.Second)
	l.nothingLeft("some time after the cut login")
}

// LIO has one login thread per portal. Removing a target interrupts that thread, and with it
// any login to another target (iscsit_reset_np_thread in
// drivers/target/iscsi/iscsi_target.c).
func TestGuestLoginDuringTargetRemoval(t *testing.T) {
	l := export(t, size, portal4).allow(guestInitiator, nil)
	other := export(t, size, portal4)
	ctx, stop := context.WithCancel(guestContext(t))
	// logins counts the attempts of one attach. Only the first is interrupted.
	var logins atomic.Int64
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			if logins.Load() == 1 {
				for _, on := range []string{"0", "1"} {
					if err := os.WriteFile(other.tpgt()+"/enable", []byte(on), 0); err != nil {
						t.Error(err)
					}
				}
			}
			time.Sleep(20 * time.Millisecond)
		}
	}()
	defer func() { stop(); <-ended }()

	log := logrus.New()
	log.SetLevel(logrus.DebugLevel)
	log.SetOutput(lines(func(line string) {
		if strings.Contains(line, "child started") && strings.Contains(line, "--login") {
			logins.Add(1)
		}
	}))
	a := New(run.New(log), Config{LoginTimeout: 3 * time.Second})
	for n := 1; n <= 40; n++ {
		_, err := a.Attach(ctx, l.target(portal4), nil)
		tries := logins.Swap(0)
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Detach(ctx, l.target(portal4)); err != nil {
			t.Fatal(err)
		}
		if tries > 1 {
			t.Logf("login %d was cut off, and made again", n)
			return
		}
	}
	t.Error("no login was interrupted")
}

// lines is a writer that calls the function for each log line.
type lines func(line string)

func (f lines) Write(b []byte) (int, error) {
	f(string(b))
	return len(b), nil
}
