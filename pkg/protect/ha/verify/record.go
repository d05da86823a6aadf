package verify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Property holds the last Record as JSON, on the pool's root dataset.
const Property = "tarn:verified"

// Interval is the age at which a Record makes the next run due.
const Interval = 30 * 24 * time.Hour

// Result is the outcome of a run.
type Result string

const (
	// Clean means that no used block was damaged.
	Clean Result = "clean"
	// Repaired means that blocks were damaged, or may have been, and are intact now.
	Repaired Result = "repaired"
	// ActiveDamaged means that the scrub was not clean. The copies were not compared.
	ActiveDamaged Result = "active-damaged"
	// StandbyDamaged means that the standby had damage whose repair failed or was not confirmed.
	StandbyDamaged Result = "standby-damaged"
)

// IsIntact reports whether the run left no damage.
func (r Result) IsIntact() bool { return r == Clean || r == Repaired }

// Record describes a run that has a result.
type Record struct {
	// Time is the end of the run.
	Time   time.Time `json:"time"`
	Result Result    `json:"result"`
	// Host is the host that was active.
	Host string `json:"host"`
	// ScrubRepaired is true if ZFS repaired blocks of the active copy from its own redundancy.
	ScrubRepaired bool `json:"scrubRepaired"`
	// DamagedBytes differed on the standby, and were in use.
	DamagedBytes int64 `json:"damagedBytes"`
	// UnusedBytes differed on the standby, and held no data. Most unused blocks are not compared.
	UnusedBytes int64 `json:"unusedBytes"`
	// UnknownBytes differed on the standby, and may have been in use.
	UnknownBytes int64 `json:"unknownBytes"`
}

var errBadRecord = errors.New("the property " + Property + " is invalid: run `tarn ha verify`")

// Last returns the record of an imported pool. It returns the zero Record if the pool was never verified.
func Last(ctx context.Context, runner Runner, pool string) (Record, error) {
	out, err := output(ctx, runner, "zfs", "get", "-H", "-s", "local", "-o", "value", Property, pool)
	if err != nil {
		return Record{}, err
	}
	return parseRecord([]byte(out))
}

func parseRecord(raw []byte) (Record, error) {
	var r Record
	if len(bytes.TrimSpace(raw)) > 0 && (json.Unmarshal(raw, &r) != nil || r.Time.IsZero() || r.Result == "") {
		return Record{}, errBadRecord
	}
	return r, nil
}

// IsDue reports whether this host is active, and the pool has no valid record within Interval of now.
func (v Verifier) IsDue(ctx context.Context, now time.Time) (bool, error) {
	if !v.hasPool() {
		return false, nil
	}
	last, err := Last(ctx, v.Runner, v.Pool)
	if err != nil && !errors.Is(err, errBadRecord) {
		return false, err
	}
	return now.Sub(last.Time).Abs() >= Interval, nil
}

func (v Verifier) save(ctx context.Context, r Record) error {
	raw, err := json.Marshal(r)
	if err == nil {
		err = v.do(ctx, "zfs", "set", Property+"="+string(raw), v.Pool)
	}
	if err != nil {
		return fmt.Errorf("cannot store the result: %w", err)
	}
	return nil
}
