package class

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/controller/retention"
)

// The parameters of a Policy. They are mutable, and are not part of the stored request.
const (
	ParamSnapshots   = "snapshots"
	ParamBackup      = "backup"
	ParamBackups     = "backups"
	ParamRebind      = "rebind"
	ParamLocalAccess = "localAccess"
)

var policyParameters = []string{ParamBackup, ParamBackups, ParamLocalAccess, ParamRebind, ParamSnapshots}

// PolicyOff is the canonical value that clears a part of a Policy.
const PolicyOff = "none"

// Policy describes how the data of a volume is protected and reached. The zero value turns everything off.
type Policy struct {
	Snapshots retention.Rule `json:"snapshots,omitzero"`
	// Backup names a configured target.
	Backup string `json:"backup,omitempty"`
	// Backups is zero for the default of BackupRule.
	Backups retention.Rule `json:"backups,omitzero"`
	// Rebind gives the volume to the next claim with the same namespace and name.
	Rebind bool `json:"rebind,omitempty"`
	// LocalAccess lets the pods of the storage host use the volume without the network.
	LocalAccess bool `json:"localAccess,omitempty"`
}

// Protects reports whether the policy has snapshots, backups or rebind.
func (p Policy) Protects() bool { return p != Policy{LocalAccess: p.LocalAccess} }

// BackupRule returns Backups or its default.
func (p Policy) BackupRule() retention.Rule {
	return cmp.Or(p.Backups, retention.Rule{Last: 3, Daily: 7, Weekly: 4, Monthly: 6})
}

// NoShorterThan returns p with schedules that keep all that those of an earlier policy keep.
func (p Policy) NoShorterThan(earlier Policy) Policy {
	p.Snapshots = p.Snapshots.AtLeast(earlier.Snapshots)
	hadBackups := earlier.Backup != "" || !earlier.Backups.IsZero()
	if longer := p.BackupRule().AtLeast(earlier.BackupRule()); hadBackups && longer != p.BackupRule() {
		p.Backups = longer
	}
	return p
}

func normalizePolicy(word string) string {
	if on, isBool := input.Bool(word); isBool && !on {
		return PolicyOff
	}
	if rule, err := retention.Parse(word); err == nil {
		return rule.String()
	}
	return word
}

// PolicyChange holds the normalized values of those parameters of a Policy that a request sets.
type PolicyChange map[string]string

// PolicyChangeOf extracts the change from sets of parameters. A later set takes precedence.
func PolicyChangeOf(sets ...map[string]string) PolicyChange {
	c := PolicyChange{}
	for _, m := range sets {
		for typed, value := range m {
			if key := input.Key(typed, policyParameters); slices.Contains(policyParameters, key) {
				c[key] = NormalizeValue(key, value)
			}
		}
	}
	return c
}

// WithoutSchedules returns mutable parameters without those that set a schedule.
func WithoutSchedules(mutable map[string]string) map[string]string {
	rest := maps.Clone(mutable)
	maps.DeleteFunc(rest, func(typed, _ string) bool {
		key := input.Key(typed, policyParameters)
		return key == ParamSnapshots || key == ParamBackups
	})
	return rest
}

// Apply returns the changed policy of a volume with the given parameters, or fault.Invalid.
func (c PolicyChange) Apply(p Policy, of Params) (Policy, error) {
	if err := cmp.Or(c.setRule(ParamSnapshots, &p.Snapshots), c.setRule(ParamBackups, &p.Backups)); err != nil {
		return Policy{}, err
	}
	switch name, isSet := c[ParamBackup]; {
	case !isSet:
	case name == PolicyOff:
		p.Backup = ""
	case name == "" || strings.ContainsAny(name, "=:/ "):
		return Policy{}, InvalidParam(ParamBackup, name, "the name of a backup target, or none; the parameter backups sets the schedule")
	default:
		p.Backup = name
	}
	if err := cmp.Or(c.setBool(ParamRebind, &p.Rebind), c.setBool(ParamLocalAccess, &p.LocalAccess)); err != nil {
		return Policy{}, err
	}
	if of.Ephemeral && p.Protects() {
		return Policy{}, fault.New(fault.Invalid, "an ephemeral volume cannot have scheduled snapshots, backups or rebind: use a claim")
	}
	return p, nil
}

func (c PolicyChange) setBool(key string, to *bool) error {
	if value, isSet := c[key]; isSet {
		return parseBool(key, value, to)
	}
	return nil
}

func (c PolicyChange) setRule(key string, to *retention.Rule) (err error) {
	switch value, isSet := c[key]; {
	case value == PolicyOff:
		*to = retention.Rule{}
	case isSet:
		if *to, err = retention.Parse(value); err != nil {
			return InvalidParam(key, value, `none, or a schedule such as "hourly=24,daily=7": `+err.Error())
		}
	}
	return nil
}

// CheckTarget returns fault.Invalid if the change requests backups that a host with the given targets
// would never make. result is the result of Apply.
func (c PolicyChange) CheckTarget(result Policy, targets []string) error {
	switch name := c[ParamBackup]; {
	case name == "" && result.Backup == "" && cmp.Or(c[ParamBackups], PolicyOff) != PolicyOff:
		return fault.New(fault.Invalid, "parameter backups needs a target: add the parameter backup")
	case name == "" || name == PolicyOff || slices.Contains(targets, name):
		return nil
	case len(targets) == 0:
		return InvalidParam(ParamBackup, name, "the name of a backup target: add one under backup.targets in the storage host's configuration")
	default:
		return InvalidParam(ParamBackup, name, "none, or the name of a configured backup target: "+strings.Join(targets, ", "))
	}
}

// Warning describes the hidden cost of the policy for a volume with the given parameters, or returns "".
func (p Policy) Warning(of Params) string {
	if of.Thin || p.Snapshots.IsZero() {
		return ""
	}
	return "a thick volume with snapshots reserves its whole size in addition to their data"
}
