package help

import (
	"fmt"
	"strings"
)

// BindingRule describes the claims that can bind to a reserved PersistentVolume. Kubernetes ignores the reservation
// for any other claim, without an event.
func BindingRule(claim, size, volumeMode string, accessModes []string) string {
	return fmt.Sprintf("claim %s must request at most %s, the access mode %s and the volume mode %s, or it gets a new empty volume",
		claim, size, strings.Join(accessModes, " or "), volumeMode)
}
