package follow

import (
	"maps"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// Scope is the name of one pool, or AllPools.
type Scope string

// AllPools is the scope of the subscription of a storage host's own node service.
const AllPools Scope = ""

// Has reports whether a pool is in the scope.
func (s Scope) Has(pool string) bool { return s == AllPools || string(s) == pool }

// Of returns a copy of the locations that are in the scope.
func (s Scope) Of(all directory.Locations) directory.Locations {
	locations := maps.Clone(all)
	maps.DeleteFunc(locations, func(key directory.Key, _ directory.Location) bool { return !s.Has(key.Pool) })
	return locations
}
