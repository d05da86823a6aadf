package status

import (
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/cloning"
)

// certificateNotice is how long before its expiry a certificate becomes a problem.
const certificateNotice = 90 * 24 * time.Hour

// Host is the state of one daemon in any mode. A field is zero if the daemon lacks that part.
type Host struct {
	// Stuck and NotReady are the errors of /healthz and /readyz.
	Stuck, NotReady error
	// Overdue counts the operations that have timed out and still hold their locks.
	Overdue     int
	CSIDriver   []DriverField
	Certificate Certificate
	// Machines is the reason why this holder of the CA has left a machine out of date.
	Machines error
	// CutOff is the reason why this machine gets no updates from the others.
	CutOff        error
	Keys          Keys
	UnsavedKeys   UnsavedKeys
	KMS           []KMS
	Reconcile     *report.Reconcile
	Damage        []Damage
	Risks         []Risk
	Lost          Lost
	WaitingClaims []WaitingClaim
	Cloning       cloning.Risk
	Replication   Replication
	Backups       []report.BackupTarget
	Schedules     map[string]error
	Failover      *Failover
	Node          *Node
	Fleet         *Fleet
}

// DriverField is a CSIDriver field with its actual and required values.
type DriverField struct{ Name, Has, Needs string }

// IsCompatible reports whether the field has the required value.
func (f DriverField) IsCompatible() bool { return f.Has == f.Needs }

// Certificate is the file that expires first, of those that identify the daemon to other machines.
type Certificate struct {
	File    string
	Expires time.Time
	// IsMissing is true if the machine should have its own certificate, but has none.
	IsMissing bool
}

// KMS is the health of one plugin.
type KMS struct {
	Name string
	Err  error
}

// UnsavedKeys names the keys that `tarn keys save` has not saved, and those that have changed since `tarn keys export`.
type UnsavedKeys struct{ Save, Export error }

func (u UnsavedKeys) examine() Results {
	return Results{
		rule("saved keys", when(u.Save != nil, KeysNotSaved, "keys not saved", "%v", u.Save)),
		rule("exported keys", when(u.Export != nil, KeysNotSaved, "keys changed since the last export", "%v", u.Export)),
	}
}

// Keys has the errors of the CHAP keys by reason. An empty text means success.
type Keys map[Reason]string

// keySubject is the subject of all problems with CHAP keys.
const keySubject = "chap key"

// Examine applies the rules for keys.
func (k Keys) Examine() (l Results) {
	for _, reason := range []Reason{MasterKeyMissing, MasterKeyRefused, KeyServiceUnavailable} {
		text := k[reason]
		l = append(l, rule(keySubject, when(text != "", reason, "CHAP keys unusable", "%s", text)))
	}
	return l
}

// Examine applies all rules. For a router, it omits the problems that its hosts have found themselves.
func (h Host) Examine(now time.Time) Results {
	ready := rule("daemon", when(h.NotReady != nil, NotReady, "not ready", "%v", h.NotReady))
	ready.IsUnknown = h.Reconcile != nil && h.Reconcile.Ended.IsZero() // a slow start needs no event
	l := slices.Concat(
		Results{rule("daemon", when(h.Stuck != nil, DaemonStuck, "stuck", "%v", h.Stuck)), ready, h.Certificate.examine(now)},
		h.Keys.Examine(), h.UnsavedKeys.examine(), h.Replication.Examine(now), h.Failover.Examine(now), h.Fleet.examine())
	l = append(l, rule("machines", when(h.Machines != nil, MachineOutdated, "machine outdated", "%v", h.Machines),
		when(h.CutOff != nil, MachineCutOff, "machine cut off", "%v", h.CutOff)))
	for _, k := range h.KMS {
		l = append(l, rule("kms "+k.Name, when(k.Err != nil, KMSUnhealthy, "KMS "+k.Name+" unhealthy", "%v", k.Err)))
	}
	l = slices.Concat(l, examineStorage(h.Reconcile, h.Failover != nil), examineSchedules(h.Schedules, h.Reconcile), examineBackups(h.Backups, h.Reconcile, now), h.Node.examine())
	l = slices.Concat(l, h.examineDamage(), h.examineRisks(), h.Lost.examine(), examineWaiting(h.WaitingClaims))
	l = append(l, examineCloning(h.Cloning, h.Reconcile)...)
	operations := count(h.Overdue, "operation")
	l = append(l, rule("operations", when(h.Overdue > 0, OperationOverdue, operations+" overdue", "the locks of %s are still held after the timeout", operations)))
	for _, f := range h.CSIDriver {
		r := rule("csidriver", when(!f.IsCompatible(), CSIDriverDiffers, "CSIDriver differs", "%s is %s, but must be %s", f.Name, f.Has, f.Needs))
		r.Key += " " + f.Name
		l = append(l, r)
	}
	return l
}

// Problems returns the problems of the daemon and of a router's hosts, worst first.
func (h Host) Problems(now time.Time) []Problem {
	return worstFirst(append(h.Examine(now).Problems(), h.Fleet.problemsOfHosts()...))
}

func (c Certificate) examine(now time.Time) Result {
	day := c.Expires.UTC().Format(time.DateOnly)
	return rule("certificate",
		when(c.IsMissing, CertificateMissing, "no certificate", "this machine has not received its own certificate"),
		when(now.After(c.Expires), CertificateExpired, "certificate expired", "%s expired on %s, so other machines refuse this one", c.File, day),
		when(c.Expires.Sub(now) < certificateNotice, CertificateExpiring, "certificate expires soon", "%s expires on %s", c.File, day),
	).unknownIf(c.File == "" && !c.IsMissing)
}
