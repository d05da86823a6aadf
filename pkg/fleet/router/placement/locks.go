package placement

import (
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// Locks lets a router run one Place or Remove for a name at a time. Otherwise, a deletion could remove the
// placement of a volume that another call is creating again. The zero value is ready for concurrent use.
type Locks struct{ held sync.Map }

// Do runs work, or returns fault.Busy. component is the last part of the volume's ID.
func (l *Locks) Do(component string, work func() error) error {
	if _, isHeld := l.held.LoadOrStore(component, nil); isHeld {
		return fault.New(fault.Busy, "another call is creating or deleting the volume %q: try again", component)
	}
	defer l.held.Delete(component)
	return work()
}
