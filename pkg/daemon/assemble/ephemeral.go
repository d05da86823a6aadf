package assemble

import (
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/config"
)

// EphemeralDir returns the directory for the records of ephemeral volumes.
func EphemeralDir(c config.Config) string { return filepath.Join(c.StateDir, "ephemeral") }
