package daemon

import (
	"net"
	"strings"
	"testing"
	"time"
)

func TestSidecarsAreDismissedOnlyByAHostThatWasReady(t *testing.T) {
	var l dismissingListener
	for i, state := range strings.Fields("starting standby ready draining standby standby starting standby") {
		conn, _ := net.Pipe()
		l.open.Store(&trackedConn{conn, &l.open}, nil)
		l.update(state == "ready", state == "standby")
		if isClosed := conn.SetDeadline(time.Time{}) != nil; isClosed != (i == 4) {
			t.Errorf("step %d, %s: the connection is closed: %v", i, state, isClosed)
		}
	}
}
