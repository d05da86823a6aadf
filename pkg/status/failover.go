package status

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// verifyLimit is the age at which a monthly verification is overdue, as in the alert TarnCopiesNotVerified.
const verifyLimit = 38 * 24 * time.Hour

// Failover is one host's view of a highly available pool.
type Failover struct {
	// Err is set if the kernel's state, from Pool to Waiting, could not be read.
	Err  error
	Pool string
	// Host is the host that has read the state.
	Host string
	// Active is the host that has the pool. It is empty if Host cannot tell.
	Active string
	// Copies has an entry for each host, starting with Host. It is empty with shared disks.
	Copies []Copy
	// Waiting is the reason why this host cannot serve I/O now, or "".
	Waiting string
	// Upkeep is filled in only by the daemon.
	Upkeep Upkeep
	// Cluster is nil until Pacemaker has been read.
	Cluster *Cluster
}

// Copy is one host's copy of the pool.
type Copy struct {
	Host string
	// Current is true if the copy is known to have all acknowledged writes.
	Current bool
	// Text describes the copy in a few words.
	Text string
}

// CurrentCopies returns the number of copies that are known to be current.
func (f Failover) CurrentCopies() int {
	n := 0
	for _, c := range f.Copies {
		if c.Current {
			n++
		}
	}
	return n
}

// DescribeCopies returns the state of all copies in one line.
func (f Failover) DescribeCopies() string {
	var list []string
	for _, c := range f.Copies {
		list = append(list, c.Host+": "+c.Text)
	}
	return strings.Join(list, "; ")
}

// Upkeep holds the results of the slow checks of a host. Each text names its remedy.
type Upkeep struct {
	// VolatileCaches counts the disks whose write cache is not known to be off or protected. CacheRisk describes the first.
	VolatileCaches int
	CacheRisk      string
	// Verified is the end of the last verification, and Damage is set if it left damage. Only the active host has them.
	Verified   time.Time
	Damage     string
	OtherRisks []string
}

// Warnings returns all texts.
func (u Upkeep) Warnings() []string {
	return slices.DeleteFunc(append([]string{u.CacheRisk, u.Damage}, u.OtherRisks...), func(text string) bool { return text == "" })
}

// Examine applies the rules for failover. f can be nil.
func (f *Failover) Examine(now time.Time) Results {
	if f == nil {
		return nil
	}
	name, u, isUnread := "pool "+f.Pool, f.Upkeep, f.Err != nil
	return append(f.Cluster.Examine(),
		rule("ha", when(isUnread, FailoverUnknown, "failover state unknown", "%v", f.Err)),
		f.ExamineCopies().unknownIf(isUnread),
		rule("ha caches", when(u.CacheRisk != "", VolatileWriteCache, name+" at risk", "%s", u.CacheRisk)).incompleteIf(isUnread),
		rule("ha verification",
			when(u.Damage != "", CopyDamaged, "a copy of "+name+" damaged", "%s", u.Damage),
			when(!u.Verified.IsZero() && now.Sub(u.Verified) > verifyLimit, CopiesNotVerified, name+" not verified", "the copies were last verified on %s", u.Verified.UTC().Format(time.DateOnly)),
		).incompleteIf(isUnread || f.Active != f.Host),
		rule("ha risks", when(len(u.OtherRisks) > 0, PoolAtRisk, name+" at risk", "%s", strings.Join(u.OtherRisks, "; "))).incompleteIf(isUnread))
}

// ExamineCopies applies the rule for DRBD's copies.
func (f Failover) ExamineCopies() Result {
	return rule("ha copies",
		when(f.Waiting != "", PoolWaits, "pool "+f.Pool+" waits", "%s", f.Waiting),
		when(f.CurrentCopies() < len(f.Copies), PoolNotRedundant, "pool "+f.Pool+" not redundant", "%s", f.DescribeCopies()))
}

// Cluster is the state of Pacemaker, corosync and the daemons of both hosts.
type Cluster struct {
	// Err is set if Pacemaker does not answer.
	Err error
	// Active is the healthy host that serves the pool, or "".
	Active  string
	Members []Member
	Fencing Fencing
	Votes   Votes
	// Warnings are for tarn ha status. They repeat the Upkeep that each daemon reports itself, and add notes.
	Warnings []string
}

// Member is one of the two hosts.
type Member struct {
	Name string
	// Obstacle is the reason why Pacemaker would not start the pool there, or "".
	Obstacle string
	// Unfit is the reason why the host's daemon could not serve the pool, or "".
	Unfit string
}

// Examine applies the rules for the cluster. c can be nil.
func (c *Cluster) Examine() Results {
	if c == nil {
		return nil
	}
	var active, standby string
	for _, m := range c.Members {
		if m.Name == c.Active {
			active = m.Unfit
		} else {
			standby = cmp.Or(standby, m.Unfit)
		}
	}
	isUnread := c.Err != nil
	return Results{
		c.ExaminePacemaker(),
		rule("ha active host", when(active != "", ActiveHostUnfit, "active host unfit", "%s", active)).unknownIf(c.Active == ""),
		rule("ha standby", when(standby != "", StandbyUnfit, "other host unfit", "%s", standby)).unknownIf(isUnread),
		c.Fencing.ExamineOptions().unknownIf(isUnread),
		c.Fencing.ExamineDevices().unknownIf(isUnread),
		rule("ha fencing", when(c.Fencing.Risk != "", PoolAtRisk, "fencing unreliable", "%s", c.Fencing.Risk)).unknownIf(isUnread),
		c.Votes.Examine().unknownIf(isUnread),
	}
}

// ExaminePacemaker applies the rule for Pacemaker's obstacles.
func (c *Cluster) ExaminePacemaker() Result {
	var obstacle string
	for _, m := range c.Members {
		obstacle = cmp.Or(obstacle, m.Obstacle)
	}
	return rule("ha cluster",
		when(c.Err != nil, FailoverUnknown, "failover state unknown", "%v", c.Err),
		when(c.Active == "", NoActiveHost, "no active host", "no host serves the pool: %s", cmp.Or(obstacle, "Pacemaker has not started it")),
		when(obstacle != "", FailoverBlocked, "failover blocked", "the pool cannot fail over: %s", obstacle))
}

// Fencing describes how Pacemaker stops a lost host.
type Fencing struct {
	IsDisabled, IgnoresQuorum bool
	HasWatchdog, HasDevice    bool
	// BrokenDevice is the ID of a fence device that runs on no host, or "".
	BrokenDevice string
	// Risk describes a case in which fencing would not work, with its remedy, or is "".
	Risk string
}

// ExamineOptions applies the rule for Pacemaker's options.
func (f Fencing) ExamineOptions() Result {
	return rule("ha fencing",
		when(f.IsDisabled, FencingDisabled, "fencing disabled", "stonith-enabled is false, so both hosts can become active"),
		when(f.IgnoresQuorum, FencingDisabled, "fencing disabled", "no-quorum-policy is ignore, so a host that is cut off can become active"))
}

// ExamineDevices applies the rule for the watchdog and the fence devices.
func (f Fencing) ExamineDevices() Result {
	missing := when(!f.HasWatchdog && !f.HasDevice, FencingBroken, "fencing broken", "there is neither a watchdog nor a fence device")
	missing.Advice = "add your fence device to Pacemaker, or set failover.watchdog"
	return rule("ha fencing", when(f.BrokenDevice != "", FencingBroken, "fencing broken", "the fence device %s is stopped or has failed", f.BrokenDevice), missing)
}

// Votes holds the votes of corosync.
type Votes struct {
	// Err is set if corosync does not answer.
	Err error
	// Address is that of the witness.
	Address           string
	Expected, Witness int
	// WithoutWitness lists the members that would lose quorum if they were alone.
	WithoutWitness []string
}

// Examine applies the rule for the witness.
func (v Votes) Examine() Result {
	unread := when(v.Err != nil, WitnessLost, "witness lost", "%v", v.Err)
	absent := when(v.Expected < 3, WitnessLost, "witness lost", "the cluster has only %d votes, so a host cannot tell its own failure from that of the other", v.Expected)
	unread.Advice, absent.Advice = "systemctl start corosync", "run `tarn ha setup` again"
	return rule("ha witness", unread, absent,
		when(v.Witness == 0, WitnessLost, "witness lost", "the witness %s gives no vote, so the loss of either host stops the pool", v.Address),
		when(len(v.WithoutWitness) > 0, WitnessVoteMissing, "vote of the witness missing",
			"%s lacks the vote of the witness, and would be reset if the other host stopped", strings.Join(v.WithoutWitness, " or ")))
}
