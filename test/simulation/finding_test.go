package simulation

import "fmt"

// fault is the kind of a finding.
type fault string

// The faults are in the order of the invariants in docs/development/simulation.md.
const (
	wrongData       fault = "a claim gets wrong data"
	silentLoss      fault = "a claim lacks writes, without a warning"
	brokenClaim     fault = "a claim does not work after its restore"
	needlessWait    fault = "a claim waits without a fork"
	unofferedData   fault = "a waiting claim does not offer its data"
	uselessRemedy   fault = "a remedy does not help"
	wrongRestore    fault = "a restore returns wrong data"
	needlessRefusal fault = "a restore refuses without a fork"
	repeatedRestore fault = "a repeated restore makes another volume"
	foreignData     fault = "a claim gets another installation's data"
	silentForeign   fault = "a claim gets another cluster's data, without a warning"
	foreignRemoval  fault = "another installation's backup is removed"
	earlyEnd        fault = "data is destroyed early"
	noEviction      fault = "a full pool does not evict its trash"
	heldSpace       fault = "the snapshots for a standby fill a pool"
	falseBackup     fault = "a backup has data that its volume never had"
	unwantedBackup  fault = "a backup arrives after backups were turned off"
	unsafeDisk      fault = "a disk confirms writes that a crash would lose"
	twoWriters      fault = "a volume has two writers"
	lostAccess      fault = "a pod loses its access during its publication"
	failedCommand   fault = "a command fails"
	leak            fault = "something leaks"
)

// finding is a broken invariant.
type finding struct {
	fault  fault
	detail string
}

func (f finding) String() string { return string(f.fault) + ": " + f.detail }

// require ends the story with a finding unless a condition holds.
func (w *world) require(holds bool, kind fault, format string, args ...any) {
	if !holds {
		f := &finding{kind, fmt.Sprintf(format, args...)}
		w.note("FAULT: %s", f)
		panic(f)
	}
}

// must requires that a command succeeds.
func (w *world) must(err error) { w.require(err == nil, failedCommand, "%v", err) }

// catchStop must be deferred. Unlike t.Fatal, it lets the test go on to shrink the story.
func (w *world) catchStop() {
	cause := recover()
	if w.finding, _ = cause.(*finding); cause != nil && w.finding == nil {
		panic(cause)
	}
}
