package replica

import (
	"context"
	"net/netip"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/protect/replica/peer"
)

// These are the calls between hosts. The only allowed change to their types is a new optional field.
const (
	getState peer.Method[envelope[none], state]                  = "v1/state"
	inspect  peer.Method[envelope[proposal], []string]           = "v1/inspect"
	prepare  peer.Method[envelope[offer], manifest.Plan]         = "v1/prepare"
	stream   peer.Method[envelope[manifest.Stream], none]        = "v1/stream"
	commit   peer.Method[envelope[commitment], manifest.Outcome] = "v1/commit"
	takeOver peer.Method[envelope[handover], none]               = "v1/take-over"
	join     peer.Method[envelope[state], state]                 = "v1/join"

	// Unlike getState, describe does not count as a sign that the caller is active, so it delays no promotion.
	describe peer.Method[envelope[detail], description]  = "v1/describe"
	restore  peer.Method[envelope[offer], manifest.Plan] = "v1/restore"
)

type none struct{}

// envelope addresses a request to a pool.
type envelope[Body any] struct {
	Pool string `json:"pool"`
	Body Body   `json:"body"`
}

// state describes a host's copy of a pool.
type state struct {
	IsActive bool        `json:"active,omitempty"`
	Role     record.Role `json:"role"`
	// PoolGUID belongs to the ZFS pool, and ParentGUID to the parent dataset. Each is empty if that is missing.
	PoolGUID   string `json:"poolGUID,omitempty"`
	ParentGUID string `json:"parentGUID,omitempty"`
	Mountpoint string `json:"mountpoint,omitempty"`
	// Identity holds the settings that must be equal on both hosts.
	Identity map[string]string `json:"identity,omitempty"`
	// These three are always true, because version 0.6.0 would otherwise skip checks and omit scheduled snapshots.
	ListsRounds       bool `json:"listsRounds,omitempty"`
	KeepsScheduled    bool `json:"keepsScheduled,omitempty"`
	ComparesPasswords bool `json:"comparesPasswords,omitempty"`
	// KnowsPublicationIDs is false for version 0.6.0, which would shut out the nodes whose publications have an ID.
	KnowsPublicationIDs bool `json:"knowsPublicationIDs,omitempty"`
}

// checkVersion refuses a host whose version would lose data in a round or a migration.
func (s state) checkVersion(role string) error {
	if s.PoolGUID != "" && !s.ComparesPasswords {
		return fault.New(fault.Precondition, "the %s is older than version 0.6.0: upgrade Tarn there", role)
	}
	return nil
}

// proposal describes a migration that has not begun.
type proposal struct {
	Sender state `json:"sender"`
	// Nodes use the pool.
	Nodes      []string              `json:"nodes"`
	Encryption []manifest.Encryption `json:"encryption"`
	// NeededBytes is the least space that the copy needs.
	NeededBytes int64 `json:"neededBytes"`
	// Mountpoints are those of the parent and of single volumes.
	Mountpoints []string   `json:"mountpoints,omitempty"`
	Passwords   []password `json:"passwords,omitempty"`
}

// offer begins a round.
type offer struct {
	Sender   state             `json:"sender"`
	Manifest manifest.Manifest `json:"manifest"`
}

// purpose is the reason for a round.
type purpose string

const (
	// standing keeps a standing copy current.
	standing purpose = "standing"
	// rehearsal and final belong to a migration. The receiver checks that it could serve the volumes.
	rehearsal purpose = "rehearsal"
	final     purpose = "final"
)

// commitment ends a round.
type commitment struct {
	Round   string  `json:"round"`
	Purpose purpose `json:"purpose"`
}

// handover states that the sender has demoted its copy after a final round.
type handover struct {
	Round   string         `json:"round"`
	Lineage record.Lineage `json:"lineage"`
}

// Handle registers the calls of other hosts.
func (s *Service) Handle(server *peer.Server) {
	getState.Handle(server, func(ctx context.Context, c peer.Call[envelope[none]]) (state, error) {
		if p, _ := s.Pool(c.Request.Pool); p != nil {
			p.callers.note(c.From)
			return p.currentState(ctx)
		}
		return state{}, nil // hosts need not have the same pools
	})
	handle(s, server, describe, receiver.describe)
	handle(s, server, restore, receiver.restore)
	handle(s, server, inspect, receiver.inspect)
	handle(s, server, join, receiver.join)
	handle(s, server, prepare, receiver.prepare)
	handle(s, server, stream, receiver.stream)
	handle(s, server, commit, receiver.commit)
	handle(s, server, takeOver, receiver.takeOver)
}

func handle[Body, Result any](s *Service, server *peer.Server, m peer.Method[envelope[Body], Result], handler func(receiver, context.Context, Body) (Result, error)) {
	m.Handle(server, func(ctx context.Context, c peer.Call[envelope[Body]]) (result Result, err error) {
		p, err := s.Pool(c.Request.Pool)
		if err != nil {
			return result, err
		}
		return handler(receiver{p, c.From, c.Data}, ctx, c.Request.Body)
	})
}

// call calls a method without data for the same pool on another host.
func call[Body, Result any](ctx context.Context, p *Pool, host netip.AddrPort, m peer.Method[envelope[Body], Result], body Body) (Result, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return m.Call(ctx, p.cfg.Connect(host), envelope[Body]{p.Name, body}, nil)
}

func (p *Pool) currentState(ctx context.Context) (state, error) {
	l, err := p.read(ctx)
	if err != nil || l.importID == "" {
		return state{}, err
	}
	return p.stateOf(ctx, l)
}

func (p *Pool) stateOf(ctx context.Context, l local) (state, error) {
	guid, err := p.cfg.ZFS.PoolProperty(ctx, p.Parent, "guid")
	return state{
		IsActive: l.isActive(), Role: l.role, PoolGUID: guid, ParentGUID: manifest.GUID(l.parent), Mountpoint: l.mountpoint(), Identity: p.Served.Identity(),
		ListsRounds: true, KeepsScheduled: true, ComparesPasswords: true, KnowsPublicationIDs: true,
	}, err
}
