package daemon

import (
	"net"
	"strings"
	"testing"
	"time"
)

func TestSidecarsAreDismissedOnceByARemoval(t *testing.T) {
	var l dismissingListener
	for i, state := range strings.Fields("removed removed member member removed removed") {
		conn, _ := net.Pipe()
		l.open.Store(&trackedConn{conn, &l.open}, nil)
		l.update(state == "removed")
		if isClosed := conn.SetDeadline(time.Time{}) != nil; isClosed != (i == 4) {
			t.Errorf("step %d, %s: the connection is closed: %v", i, state, isClosed)
		}
	}
}
