package manifest

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file defines the names of rounds.

const (
	timeLayout = "20060102-150405"
	// maxRounds limits the result of AddRound, which is stored in a ZFS property.
	maxRounds = 24
)

// PairPrefix returns the start of the names of the snapshots that two parent datasets share. It is the same
// in both directions. Rounds to other hosts keep these snapshots.
func PairPrefix(guid, otherGUID string) string {
	sum := sha256.Sum256([]byte(min(guid, otherGUID) + " " + max(guid, otherGUID)))
	return fmt.Sprintf("%s%x.", record.RoundPrefix, sum[:4])
}

// NewRound returns a unique name that starts with a PairPrefix.
func NewRound(prefix string) string {
	return prefix + time.Now().UTC().Format(timeLayout) + "-" + volume.NewUUID()[:8]
}

func prefixOf(round string) string { return round[:strings.LastIndexByte(round, '.')+1] }

// TimeOf returns the time in the name of a round.
func TimeOf(round string) (time.Time, error) {
	text := strings.TrimPrefix(round, prefixOf(round))
	return time.Parse(timeLayout, text[:min(len(text), len(timeLayout))])
}

// AddRound appends a round to the list of a sender. Of the earlier rounds to the same receiver, it keeps
// the confirmed one and the last one, which may still arrive.
func AddRound(rounds []string, confirmed, round string) (kept []string) {
	for i, name := range rounds {
		if prefixOf(name) != prefixOf(round) || name == confirmed || i == len(rounds)-1 {
			kept = append(kept, name)
		}
	}
	kept = append(kept, round)
	return kept[max(len(kept)-maxRounds, 0):]
}

// HasReached reports whether a sender's list has a round, or a later one to the same receiver. In the second case,
// the receiver has gone back in time.
func HasReached(rounds []string, round string) bool {
	began, unknown := TimeOf(round)
	return slices.ContainsFunc(rounds, func(name string) bool {
		other, err := TimeOf(name)
		isLater := err == nil && unknown == nil && other.After(began)
		hasSameReceiver := prefixOf(name) == prefixOf(round)
		return name == round || (hasSameReceiver && isLater)
	})
}
