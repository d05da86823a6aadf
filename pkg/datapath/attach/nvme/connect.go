package nvme

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nvme/handshake"
)

const (
	// keepAliveSeconds makes a silent path fail within twice this time.
	keepAliveSeconds = 5
	pathDelaySeconds = 2
	// spareDelaySeconds is 11 days. The kernel multiplies it by up to 1000 in 32 bits.
	spareDelaySeconds = 1_000_000
	// pathQueues limits the memory of a path. The kernel uses at most one queue for each CPU.
	pathQueues = 4
	// connectTries covers races with other nodes for a controller ID.
	connectTries = 3
)

var errSilent = errors.New("does not respond")

// probe is implemented by *handshake.Conn.
type probe interface {
	Connect(subsystem, host string, hostID [16]byte) (handshake.Controller, error)
	Release() error
	Close() error
}

func dial(ctx context.Context, portal netip.AddrPort) (probe, error) {
	return handshake.Dial(ctx, portal)
}

// request describes a new controller.
type request struct {
	attach.Target
	keys    keys
	portal  netip.AddrPort
	isSpare bool
}

// options returns the input of nvmf_parse_options in drivers/nvme/host/fabrics.c. It is secret.
func (a *Attacher) options(r request) string {
	delay, queues, outage, id := pathDelaySeconds, pathQueues, a.cfg.Outage, hostID(r.Initiator)
	if r.isSpare {
		delay, queues = spareDelaySeconds, 1
	}
	if r.Pool != "" {
		outage = max(outage, a.cfg.MoveOutage)
	}
	list := []string{
		fmt.Sprintf("transport=tcp,traddr=%s,trsvcid=%d,nqn=%s,hostnqn=%s", r.portal.Addr(), r.portal.Port(), r.NQN, r.Initiator),
		fmt.Sprintf("hostid=%x-%x-%x-%x-%x,duplicate_connect,nr_io_queues=%d", id[:4], id[4:6], id[6:8], id[8:10], id[10:], queues),
		fmt.Sprintf("keep_alive_tmo=%d,reconnect_delay=%d,ctrl_loss_tmo=-1,fast_io_fail_tmo=%d", keepAliveSeconds, delay, int(outage.Seconds())),
	}
	for name, key := range r.keys {
		list = append(list, name+"="+key)
	}
	return strings.Join(list, ",")
}

// connect creates a controller, and waits until it leads to the volume's disk. It leaves none behind after an error.
func (a *Attacher) connect(ctx context.Context, r request) (c controller, err error) {
	// One mutex serializes all connects in the kernel, so a dead portal must not get that far.
	p, err := a.dial(ctx, r.portal)
	if err != nil {
		return c, r.silent(err)
	}
	if err := p.Close(); err != nil {
		return c, err
	}
	var name string
	if err := a.hold(ctx, r.portal.String(), func() (err error) {
		name, err = a.create(ctx, r)
		return err
	}); err != nil {
		return c, err
	}
	if c, err = a.verify(ctx, r, name); err != nil {
		return c, errors.Join(err, a.delete(controllers{c}))
	}
	return c, nil
}

func (a *Attacher) create(ctx context.Context, r request) (name string, err error) {
	for try := range connectTries {
		var all controllers
		if all, err = a.controllers(r.NQN); err != nil {
			return "", err
		}
		connect := func() (err error) {
			name, err = a.driver.connect(a.options(r))
			return r.explain(err)
		}
		hasLost := len(all.where(controller.isLive)) < len(all)
		isProbed := try > 0 || hasLost || len(r.keys) > 0 && !r.isSpare
		if isProbed {
			err = a.withUnusedID(ctx, r, all, connect)
		} else {
			err = connect()
		}
		// EINVAL is a duplicate ID. EIO is any refusal, whose reason a probe reports.
		if !errors.Is(err, unix.EINVAL) && (isProbed || !errors.Is(err, unix.EIO)) {
			break
		}
	}
	return name, err
}

// withUnusedID calls connect while the target's next controller ID differs from those in taken.
//
// The target assigns its lowest free ID, which is often that of a lost controller. The node still has
// that controller, and would reject the ID forever (nvme_validate_cntlid). Probes therefore occupy such IDs.
//
// It also refuses a target that does not require the keys, because the kernel would then ignore them.
func (a *Attacher) withUnusedID(ctx context.Context, r request, taken controllers, connect func() error) error {
	p, err := a.dial(ctx, r.portal)
	if err != nil {
		return r.silent(err)
	}
	defer p.Close() //nolint:errcheck // nothing is buffered
	offered, err := p.Connect(r.NQN, r.Initiator, hostID(r.Initiator))
	if err != nil {
		return r.explain(err)
	}
	if len(r.keys) > 0 && !offered.RequiresKey {
		return fault.New(fault.Precondition, "%s at %s does not use the keys that it was published with: stop the volume's pods, so that it is published again", r.NQN, r.portal)
	}
	if others := taken.where(func(c controller) bool { return c.id != strconv.Itoa(int(offered.ID)) }); len(others) < len(taken) {
		return a.withUnusedID(ctx, r, others, connect)
	}
	if err := p.Release(); err != nil {
		return r.silent(err)
	}
	return connect()
}

func (a *Attacher) verify(ctx context.Context, r request, name string) (controller, error) {
	c, err := a.controller(r.NQN, name)
	if err := errors.Join(err, r.keys.hide(c)); err != nil {
		return c, r.explain(err)
	}
	err = await(ctx, a.deviceTimeout, func() (err error) {
		if c, err = a.controller(r.NQN, name); err == nil && c.disk != "" {
			if _, err := attribute(a.blockDir(c.disk), "wwid"); err == nil {
				return nil
			}
		}
		return errors.Join(fault.New(fault.Unavailable, "the disk of %s did not appear at %s within %s: see dmesg", r.NQN, r.portal, a.deviceTimeout), err)
	})
	if err != nil {
		return c, err
	}
	return c, a.checkSerial(r.Target, c.disk)
}

func (r request) silent(cause error) error {
	return fault.New(fault.Unavailable, "NVMe portal %s %w: %v", r.portal, errSilent, cause)
}

func (r request) explain(err error) error {
	is := func(causes ...error) bool {
		return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	}
	switch {
	case err == nil:
		return nil
	case is(unix.ECONNREFUSED, unix.ECONNRESET, unix.ETIMEDOUT, unix.EHOSTUNREACH, unix.ENETUNREACH):
		return r.silent(err)
	case is(unix.ENOKEY, unix.EKEYREJECTED), is(unix.EIO) && len(r.keys) > 0:
		// The target can disconnect before it has sent its rejection. The kernel then returns EIO after a minute.
		return fault.New(fault.Precondition, "cannot authenticate to %s at %s: %w: check the node's key, or the volume's secret", r.NQN, r.portal, err)
	case is(handshake.ErrUnknownSubsystem, handshake.ErrUnknownHost):
		return fault.New(fault.Precondition, "cannot connect to %s at %s: %w: publish the volume to this node", r.NQN, r.portal, err)
	}
	return fault.New(fault.Unavailable, "cannot connect to %s at %s: %w", r.NQN, r.portal, err)
}
