package authority

import (
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

const (
	// maxStateBytes is the size of a Secret. The other limits keep the state below it.
	maxStateBytes  = 1 << 20
	maxInvitations = 200
	maxRemovals    = 1000
	// maxNodePods limits only the list. Further nodes work, but displace the oldest.
	maxNodePods = 1000
	// maxLastingBytes leaves room for maxInvitations and maxRemovals.
	maxLastingBytes = maxStateBytes / 2
)

// checkRoomFor returns an error if further certificates or lifted removals could leave no room for a removal.
// Only a new CA drops these records, because a host would deliver them again. Listed hosts always have room.
func (s *state) checkRoomFor(name string) error {
	if _, isListed := s.shared.Hosts.Find(name); isListed {
		return nil
	}
	data, err := json.Marshal(s.Roster.Shared().Select(func(r machines.Record) bool { return r.Removal == nil || r.Removal.IsLifted }))
	if len(data) > maxLastingBytes {
		return fault.New(fault.Exhausted, "the records of invited and allowed names have reached the limit: drop those of former machines with `tarn machines replace-ca`")
	}
	return err
}

// hasRoomForPod reports whether the record of another pod would displace none.
func (s *state) hasRoomForPod() (bool, error) {
	const recordBytes = 1 << 10
	data, err := json.Marshal(s)
	return len(s.Roster.Select(machines.Record.IsNodePod)) < maxNodePods && len(data)+recordBytes <= maxStateBytes, err
}

// encode returns the stored form. It first drops the oldest routers and node pods that exceed a limit.
func (s *state) encode() ([]byte, error) {
	s.Roster.DropOldRouters()
	pods := s.Roster.KeysByAge(machines.Record.IsNodePod)
	data, err := json.Marshal(s)
	excessBytes := len(data) - maxStateBytes
	if err != nil || len(pods) <= maxNodePods && excessBytes <= 0 {
		return data, err
	}
	for ; len(pods) > maxNodePods || len(pods) > 0 && excessBytes > 0; pods = pods[1:] {
		record, err := json.Marshal(s.Roster[pods[0]])
		if err != nil {
			return nil, err
		}
		excessBytes -= len(pods[0]) + len(record)
		delete(s.Roster, pods[0])
	}
	return json.Marshal(s)
}
