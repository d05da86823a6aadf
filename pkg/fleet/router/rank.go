package router

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// fit grades the room of a pool for a volume. Lower is better.
type fit int

const (
	fitsBesideTrash fit = iota
	fitsAfterEviction
	// fitsPartly means that a thin volume is larger than the free space, but at least usableBytes are free.
	fitsPartly
	// fitsNot does not exclude a pool, because the reading can be stale. The host decides.
	fitsNot
)

const usableBytes = 1 << 30

// neededBytes returns the space that a volume of the required size takes once it is full.
func (c candidate) neededBytes(required int64) int64 {
	bytes := max(min(cmp.Or(required, volume.DefaultBytes), volume.MaxBytes), c.leastBytes)
	return max(bytes, c.params.Reservation(bytes))
}

func (c candidate) fit(required int64) fit {
	switch needed := c.neededBytes(required); {
	case needed <= c.freeBytes-c.trashBytes:
		return fitsBesideTrash
	case needed <= c.freeBytes:
		return fitsAfterEviction
	case c.params.Thin && c.freeBytes >= usableBytes:
		return fitsPartly
	}
	return fitsNot
}

// rank returns the names of the pools to try, best first. It sorts by fit, then prefers the pool of the source,
// then one on the pod's node, and then a preferred zone. Otherwise the order is random, and weighted by free space.
// Always taking the emptiest pool would send a whole burst of claims to one host, because new thin volumes take no space.
//
// If several pools have room beside their trash, each is listed twice. The first attempt spares the trash.
func rank(list []candidate, bytes int64, source string, preferred []string) (names []string) {
	keys, roomy := map[string][]float64{}, 0
	for _, c := range list {
		grade, way, distance := c.fit(bytes), c.reach, 0
		if grade == fitsBesideTrash {
			roomy++
		}
		if c.Name == source {
			way, distance = reachedLocally, -1
		} else if c.Zone != "" {
			if distance = slices.Index(preferred, c.Zone); distance < 0 {
				distance = len(preferred)
			}
		}
		// The smallest of exponential variables is each one with a probability proportional to its rate.
		keys[c.Name] = []float64{float64(grade), float64(way), float64(distance), rand.ExpFloat64() / float64(max(c.freeBytes, 1))}
		names = append(names, c.Name)
	}
	slices.SortFunc(names, func(a, b string) int { return slices.Compare(keys[a], keys[b]) })
	if roomy > 1 {
		return slices.Concat(names[:roomy], names)
	}
	return names
}
