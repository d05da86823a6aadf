package controller

import (
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// warnOfIneffective logs the results of IneffectiveProperties. CSI has no way to return a warning.
func (s *Service) warnOfIneffective(id volume.ID, properties map[string]string, encrypted bool) {
	for _, cause := range class.IneffectiveProperties(properties, encrypted) {
		s.pools.Log(id).WithField("cause", cause).Warn("ZFS does not apply a parameter as given")
	}
}
