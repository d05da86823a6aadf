package catalog

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
)

// addLegacy sets the fields of an answer from which a router of version 0.5.0 infers a claim's last volume. This version
// reads neither. rebind/legacy.go has the fields of an order.
func (s Series) addLegacy(to *reassign.Backup) {
	newest := s.Newest()
	to.Overdue = newest.Time.Add(newest.Policy.BackupRule().Interval())
	isUnchanged := s.changed().Equal(s[0].Time)
	to.IsCopy = strings.HasPrefix(newest.Name, CopyPrefix) && len(newest.Predecessors) > 0 && isUnchanged
}
