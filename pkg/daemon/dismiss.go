package daemon

import (
	"net"
	"sync"
)

// dismissingListener remembers its open connections, so that they can be closed together.
//
// A removed router uses this to stop its CSI sidecars from sending calls. A
// sidecar exits when it loses its connection. After its restart, the sidecar waits until Probe
// reports that the driver is ready.
type dismissingListener struct {
	net.Listener
	open sync.Map // the keys are of type *trackedConn
	// isMember is true if a sidecar can have started its work.
	isMember bool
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

// update closes all open connections when a router that was a member has been removed. The listener
// continues to accept new ones.
func (l *dismissingListener) update(isRemoved bool) {
	wasMember := l.isMember
	if l.isMember = !isRemoved; !wasMember || !isRemoved {
		return
	}
	for c := range l.open.Range {
		_ = c.(*trackedConn).Close() // the only error is that the connection is already closed
	}
}
