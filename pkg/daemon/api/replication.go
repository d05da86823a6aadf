package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/replica"
)

// These are the calls of the commands below `tarn pool`. A request of type string is the name of a pool.
const (
	MigratePool     admin.Method[replica.MigrateRequest, replica.Progress, replica.Survey] = "pool/migrate"
	SyncPool        admin.Method[string, admin.None, report.Replica]                       = "pool/sync"
	ForgetCopies    admin.Method[string, admin.None, int]                                  = "pool/forget"
	VerifyStandby   admin.Method[string, admin.None, Standby]                              = "pool/verify"
	PlanPromotion   admin.Method[string, admin.None, Standby]                              = "pool/plan-promotion"
	PromotePool     admin.Method[string, admin.None, report.Replica]                       = "pool/promote"
	PromoteAgain    admin.Method[string, admin.None, report.Replica]                       = "pool/promote-again"
	PlanAcceptance  admin.Method[string, admin.None, []string]                             = "pool/plan-acceptance"
	AcceptSender    admin.Method[string, admin.None, []string]                             = "pool/accept"
	ResendVolume    VolumeRepair                                                           = "pool/resend"
	RestoreVanished VolumeRepair                                                           = "pool/restore"
	DiscardVanished VolumeRepair                                                           = "pool/discard"
)

// VolumeRepair is a call for one volume of a copied pool.
type VolumeRepair = admin.Method[PoolVolume, admin.None, admin.None]

// PoolVolume names a volume.
type PoolVolume struct {
	Pool   string `json:"pool"`
	Volume string `json:"volume"`
}

// Standby describes a standby copy, and compares it with the cluster.
type Standby struct {
	replica.Contents
	// Missing describes the claims and snapshots that the copy lacks or has in an older size.
	Missing []string `json:"missing,omitempty"`
	// NotCompared is the reason why Missing is incomplete, or "".
	NotCompared string `json:"notCompared,omitempty"`
}

// HandleReplication registers the calls above. compare adds what a copy lacks of the cluster's objects.
func HandleReplication(commands *admin.Server, s *replica.Service, compare func(context.Context, replica.Contents) Standby) {
	MigratePool.Handle(commands, func(ctx context.Context, r replica.MigrateRequest, progress func(replica.Progress)) (replica.Survey, error) {
		p, err := s.Pool(r.Pool)
		if err != nil {
			return replica.Survey{}, err
		}
		return p.Migrate(ctx, r, progress)
	})
	withStatus := func(change func(*replica.Pool, context.Context) error) poolHandler[report.Replica] {
		return func(p *replica.Pool, ctx context.Context) (report.Replica, error) {
			err := change(p, ctx)
			return p.Status(), err
		}
	}
	compared := func(read poolHandler[replica.Contents]) poolHandler[Standby] {
		return func(p *replica.Pool, ctx context.Context) (Standby, error) {
			contents, err := read(p, ctx)
			if err != nil {
				return Standby{}, err
			}
			return compare(ctx, contents), nil
		}
	}
	handlePool(commands, s, SyncPool, withStatus((*replica.Pool).Sync))
	handlePool(commands, s, PromotePool, withStatus((*replica.Pool).Promote))
	handlePool(commands, s, VerifyStandby, compared((*replica.Pool).Verify))
	handlePool(commands, s, PlanPromotion, compared((*replica.Pool).PlanPromotion))
	handlePool(commands, s, ForgetCopies, (*replica.Pool).Forget)
	handlePool(commands, s, PromoteAgain, withStatus((*replica.Pool).PromoteAgain))
	handleRepairs(commands, s)
}

func handleRepairs(commands *admin.Server, s *replica.Service) {
	accept := func(dryRun bool) poolHandler[[]string] {
		return func(p *replica.Pool, ctx context.Context) ([]string, error) { return p.Repairs().Accept(ctx, dryRun) }
	}
	handlePool(commands, s, PlanAcceptance, accept(true))
	handlePool(commands, s, AcceptSender, accept(false))
	for method, repair := range map[VolumeRepair]func(replica.Repairs, context.Context, string) error{
		ResendVolume: replica.Repairs.Resend, RestoreVanished: replica.Repairs.Restore, DiscardVanished: replica.Repairs.Discard,
	} {
		method.Answer(commands, func(ctx context.Context, r PoolVolume) (admin.None, error) {
			p, err := s.Pool(r.Pool)
			if err == nil {
				err = repair(p.Repairs(), ctx, r.Volume)
			}
			return admin.None{}, err
		})
	}
}

type poolHandler[Result any] func(*replica.Pool, context.Context) (Result, error)

func handlePool[Result any](commands *admin.Server, s *replica.Service, m admin.Method[string, admin.None, Result], handler poolHandler[Result]) {
	m.Answer(commands, func(ctx context.Context, name string) (result Result, err error) {
		p, err := s.Pool(name)
		if err != nil {
			return result, err
		}
		return handler(p, ctx)
	})
}
