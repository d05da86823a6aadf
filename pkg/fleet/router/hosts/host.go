package hosts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path"
	"sync"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
)

// ErrNotSent is part of the error of a call that has not left the router.
var ErrNotSent = errors.New("the call was not sent")

// Host is the state of a storage host at one time, and a connection to it. It does not change.
type Host struct {
	// Server is the address of the host's directory. Name is the last reported host name, or else Server.
	Server, Name string
	Reports      []directory.Report
	// Err is the reason why the host cannot be called, or nil.
	Err error

	channel *channel // nil if Err is set
}

// channel is the connection to a host. It lasts while the host's directory answers.
type channel struct {
	port uint16
	conn *grpc.ClientConn
	// limiters maps each method to its *limiter, so that slow creations do not delay a publication.
	limiters sync.Map
	queue    *queue
}

// after returns the state of the host after an answer of its directory.
func (h *Host) after(a directory.Answer, cfg Config, q *queue) *Host {
	next := &Host{Server: h.Server, Name: h.Name, Reports: a.Reports}
	if len(a.Reports) == 0 {
		next.Err = cmp.Or(a.Err, fmt.Errorf("the host at %s has not opened its pools: run `tarn check` there", h.Server))
		return next
	}
	r := a.Reports[0]
	next.Name = r.Host
	switch driver := r.Identity[config.IdentityDriver]; {
	case driver != cfg.Driver:
		next.Reports, next.Err = nil, fmt.Errorf("the host at %s has the driverName %q instead of %q: correct its address in hosts, or that setting", h.Server, driver, cfg.Driver)
	case r.RouterPort == 0:
		next.Err = fmt.Errorf("the host at %s does not accept routers: run `tarn join` there", h.Server)
	case h.channel != nil && h.channel.port == r.RouterPort:
		next.channel = h.channel
	default:
		next.channel, next.Err = connect(h.Server, r.RouterPort, cfg, q)
	}
	return next
}

func connect(server string, port uint16, cfg Config, q *queue) (*channel, error) {
	host, _, err := net.SplitHostPort(server)
	if err != nil {
		return nil, err
	}
	conn, err := link.Dial(net.JoinHostPort(host, fmt.Sprint(port)), cfg.TLS(server), cfg.DialOptions...)
	if err != nil {
		return nil, err
	}
	return &channel{port: port, conn: conn, queue: q}, nil
}

func (h *Host) disconnect(log logrus.FieldLogger) {
	if h.channel == nil {
		return
	}
	if err := h.channel.conn.Close(); err != nil {
		log.WithError(err).WithField("host", h.Server).Warn("cannot close the connection to a host")
	}
}

func (c *channel) limiterOf(method string) *limiter {
	l, ok := c.limiters.Load(method)
	if !ok {
		q := c.queue
		if link.IsOwn(method) { // such a call needs all hosts, so a faster host must not displace it
			q = &queue{}
		}
		l, _ = c.limiters.LoadOrStore(method, newLimiter(method, q))
	}
	return l.(*limiter)
}

// IsStalled reports whether a call of the method would be refused, because the earlier calls hang.
func (h *Host) IsStalled(method string) bool {
	return h.channel != nil && h.channel.limiterOf(method).isStalled()
}

// Invoke sends a call once. It fails with the host's status, or with fault.Unavailable.
func (h *Host) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	if h.Err != nil {
		return fault.New(fault.Unavailable, "%w", h.Err)
	}
	l := h.channel.limiterOf(method)
	if !l.enter(ctx) {
		return fault.New(fault.Unavailable, "%w: host %s is still working on %d calls of %s: if this lasts, run `tarn check` there", ErrNotSent, h.Name, maxCalls, path.Base(method))
	}
	err := h.channel.conn.Invoke(ctx, method, request, reply, options...)
	l.leave(fault.Kind(err) == nil && status.Code(err) != codes.DeadlineExceeded)
	return err
}

// NewStream begins the call of an operator's command. It has no limiter, because it occupies no worker of a sidecar.
func (h *Host) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	if h.Err != nil {
		return nil, h.Err
	}
	return h.channel.conn.NewStream(ctx, desc, method, options...)
}
