package app

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/replica"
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
	// listReplicas reads the pools again if its request is true.
	listReplicas admin.Method[bool, admin.None, []report.Replica] = "pool/status"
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

// ReplicationSocket is like AdminSocket, but refuses a configuration without replication.
func ReplicationSocket(c config.Config) (string, error) {
	if c.HasPools() && !c.Replicates() {
		return "", fault.New(fault.Precondition, "replication is off: list the storage hosts in replication.hosts on each of them, and restart Tarn")
	}
	return AdminSocket(c)
}

// Replicas returns the daemon's state of each pool. With refresh, the daemon lists the pools first.
func Replicas(ctx context.Context, c config.Config, refresh bool) ([]report.Replica, error) {
	socket, err := ReplicationSocket(c)
	if err != nil {
		return nil, err
	}
	return listReplicas.Call(ctx, socket, refresh, nil)
}

// handleReplication registers the calls above. k8s is nil outside a cluster.
func handleReplication(commands *admin.Server, s *replica.Service, k8s *cluster, driver string) {
	MigratePool.Handle(commands, func(ctx context.Context, r replica.MigrateRequest, progress func(replica.Progress)) (replica.Survey, error) {
		p, err := s.Pool(r.Pool)
		if err != nil {
			return replica.Survey{}, err
		}
		return p.Migrate(ctx, r, progress)
	})
	listReplicas.Handle(commands, func(ctx context.Context, refresh bool, _ func(admin.None)) (_ []report.Replica, err error) {
		if refresh {
			err = s.Measure(ctx)
		}
		return s.Status(), err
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
			return k8s.compare(ctx, driver, contents), nil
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
		method.Handle(commands, func(ctx context.Context, r PoolVolume, _ func(admin.None)) (admin.None, error) {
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
	m.Handle(commands, func(ctx context.Context, name string, _ func(admin.None)) (result Result, err error) {
		p, err := s.Pool(name)
		if err != nil {
			return result, err
		}
		return handler(p, ctx)
	})
}

// compare never fails, because the cluster may itself live on the lost pool.
func (k *cluster) compare(ctx context.Context, driver string, c replica.Contents) Standby {
	if k == nil {
		return Standby{Contents: c, NotCompared: "this host has no access to a cluster"}
	}
	missing, err := kube.MissingFrom(ctx, k.client, driver, c.Pool, c.Volumes, c.Snapshots)
	s := Standby{Contents: c, Missing: missing}
	if err != nil {
		s.NotCompared = err.Error()
	}
	return s
}
