package check

import (
	"errors"
	"time"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/status"
)

// Replication checks the copies of the pools. The arguments are the results of client.Replicas.
func Replication(replicas []report.Replica, err error) (list []Finding) {
	if err != nil {
		return []Finding{warn("replication", "start the daemon, which sends and receives the copies", "%v", err)}
	}
	for _, r := range replicas {
		what := "replication of pool " + r.Pool
		switch {
		case r.Role == report.RoleStandby:
			list = append(list, ok(what, "this host has a standby (%s)", r.Age(time.Now())))
		case r.Host != "":
			list = append(list, ok(what, "%s has a standby (%s)", r.Host, r.Age(time.Now())))
		}
	}
	return AddProblems(list, status.Replication{Replicas: replicas}.Examine(time.Now()).Problems(), nil)
}

// standbyParent returns the finding for a parent that holds a copy or waits for one. d and err are the
// results of readParent.
func (c *Checker) standbyParent(p config.Pool, d zfs.Dataset, err error) (_ Finding, isStandby bool) {
	what := "parent " + p.Parent
	if c.cfg.Replicates() && errors.Is(err, zfs.ErrNotExist) {
		return warn(what, "send the pool from its active host, or run `zfs create "+p.Parent+"` for a new pool", "does not exist yet"), true
	}
	return ok(what, "is a standby, which this host does not serve"), record.ReadDriverMark(d).Driver == record.StandbyPrefix+c.cfg.DriverName
}
