package joining

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/cli/join"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
)

type systemd struct{ *machine }

func (m systemd) Run(ctx context.Context, c run.Cmd) ([]byte, error) {
	line := strings.Join(c.Args, " ")
	switch m.units = append(m.units, line); {
	case ctx.Err() != nil:
	case line == "is-active tarn" && m.cancel == nil:
		return nil, errors.New("inactive")
	case line == "stop tarn":
		m.stop()
	case line == "restart tarn", line == "start tarn" && m.cancel == nil:
		m.start()
	}
	return nil, ctx.Err()
}

func (m *machine) guest() authority.Guest {
	g := authority.Guest{Role: m.role, Name: m.name, ValidFor: time.Hour}
	if m.role != certs.Host {
		g.Address = m.address
	}
	return g
}

func (m *machine) invite(guest *machine) join.Request {
	m.s.Helper()
	text, err := m.Invite(m.s.Context(), guest.guest())
	m.s.must(err)
	t, err := token.Parse(text)
	m.s.must(err)
	return join.Request{Token: t, Start: true, Timeout: 2 * syncTime}
}

func (m *machine) join(r join.Request) error { return m.joinUntil(m.s.Context(), r) }

func (m *machine) joinUntil(ctx context.Context, r join.Request) error {
	var out strings.Builder
	m.units, m.newPools = nil, nil
	err := join.Host{
		ConfigFile: m.path("tarn.yaml"), Root: m.dir, Runner: systemd{m},
		Listen: func(_, port string) (net.Listener, error) { return m.s.listen(net.JoinHostPort(m.address, port[1:])) },
		Volumes: func(context.Context, config.Config) ([]report.Entry, error) {
			return m.volumes, m.CheckPublicationsKnown()
		},
		Ping:  func(context.Context, config.Config) error { return nil },
		SetUp: func(_ context.Context, pools []string) error { m.start().newPools = pools; return nil },
	}.Join(ctx, r, &out)
	m.output = out.String()
	return err
}

// add invites, joins and starts a machine.
func (m *machine) add(guest *machine) *machine {
	m.s.Helper()
	if m.s.must(guest.join(m.invite(guest))); guest.cancel == nil {
		guest.start()
	}
	return guest
}

// cannotJoin requires a refusal that leaves the files and the daemon as they were.
func (m *machine) cannotJoin(r join.Request, reason string) {
	m.s.Helper()
	before, wasRunning := m.files(), m.cancel != nil
	m.s.has(m.join(r), reason)
	m.s.pass(0)
	m.s.equal("files", m.files(), before)
	m.s.equal("running", m.cancel != nil, wasRunning)
}

func (m *machine) remove(name string) authority.Outcome {
	m.s.Helper()
	o, err := m.Remove(m.s.Context(), authority.Target{Name: name})
	m.s.must(err)
	return o
}

func (m *machine) save() []byte {
	m.s.Helper()
	saved, err := m.Export(m.s.Context())
	m.s.must(err)
	return saved
}

// list marks a holder with a star.
func (m *machine) list() string {
	m.s.Helper()
	rows, err := m.List(m.s.Context())
	m.s.must(err)
	var lines []string
	for _, r := range rows {
		if r.HoldsCA {
			r.Name += "*"
		}
		lines = append(lines, fmt.Sprint(r.Name, " ", r.State))
		lines = append(lines, r.Notes...)
	}
	return strings.Join(lines, ", ")
}
