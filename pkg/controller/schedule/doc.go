// Package schedule takes and expires the snapshots that the policies of volumes request.
//
// A [Scheduler] runs a pass over a pool when one of its volumes is due. A pass lists the pool, snapshots
// the changed volumes at one instant, and destroys the expired snapshots, each with one command.
//
// The snapshots are the only stored state. A private mutex protects the result of each volume's last
// pass, which only saves listings and reports failures.
//
// A pass locks no volume, and a drain interrupts it. It holds [pool.ScheduleKey], which keeps it
// from expiring the target of a running rollback.
package schedule
