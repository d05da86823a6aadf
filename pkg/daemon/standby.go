package daemon

import (
	"net"
	"sync"
)

// dismissingListener remembers its open connections, so that they can be closed together.
//
// A host that has lost its last pool, or a removed router, uses this to stop its CSI sidecars from sending calls. A
// sidecar exits when it loses its connection. After its restart, the sidecar waits until Probe
// reports that the driver is ready.
type dismissingListener struct {
	net.Listener
	open sync.Map // the keys are of type *trackedConn
	// wasReady is true if a sidecar can have started its work.
	wasReady bool
}

type trackedConn struct {
	net.Conn
	open *sync.Map
}

func (l *dismissingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &trackedConn{conn, &l.open}
	l.open.Store(c, nil)
	return c, nil
}

func (c *trackedConn) Close() error {
	c.open.Delete(c)
	return c.Conn.Close()
}

// update closes all open connections when a host that was ready has become a standby. The listener
// continues to accept new ones.
func (l *dismissingListener) update(isReady, isStandby bool) {
	if l.wasReady = l.wasReady || isReady; !l.wasReady || !isStandby {
		return
	}
	l.wasReady = false
	for c := range l.open.Range {
		_ = c.(*trackedConn).Close() // the only error is that the connection is already closed
	}
}
