package manifest

import (
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

var (
	guidPattern     = lazy.Regexp(`^[1-9][0-9]{0,19}$`)
	roundPattern    = lazy.Regexp(`^\.round\.[0-9a-f]{8}\.[0-9a-z-]{1,40}$`)
	snapshotPattern = lazy.Regexp(`^[A-Za-z0-9_.: -]{1,200}$`)
)

// IsVolumeName reports whether a name below the parent is that of a volume or a tombstone.
func IsVolumeName(name string) bool {
	const parent = "pool/parent"
	_, ok := record.Layout{Parent: parent}.VolumeOf(parent + "/" + name)
	return ok
}

// Validate returns fault.Invalid unless the manifest is consistent, and affects only volumes below the parent.
func (m Manifest) Validate() error {
	if err := m.validate(); err != nil {
		return fault.New(fault.Invalid, "the manifest is invalid: %w: use the same version of Tarn on both hosts", err)
	}
	return nil
}

func (m Manifest) validate() error {
	if !roundPattern().MatchString(m.Round) || m.Taken.IsZero() || m.Volumes == nil {
		return errors.New("it lacks the round or the list of volumes")
	}
	if err := errors.Join(checkProperties(m.Parent, isParentProperty), checkProperties(m.Notes, IsNote)); err != nil {
		return err
	}
	seen := map[string]bool{}
	isNew := func(key string) bool {
		defer func() { seen[key] = true }()
		return !seen[key]
	}
	for _, v := range m.Volumes {
		if err := v.validate(m.Round, isNew); err != nil {
			return fmt.Errorf("volume %q %w", volume.Printable(v.Name), err)
		}
	}
	return nil
}

func (v Volume) validate(round string, isNew func(key string) bool) error {
	switch {
	case !IsVolumeName(v.Name) || !isNew("name "+v.Name):
		return errors.New("has an invalid or repeated name")
	case !volume.ValidUUID(v.UUID) || v.Properties[volume.PropUUID] != v.UUID || v.Properties[volume.PropName] == "" || !isNew("UUID "+v.UUID):
		return errors.New("has an invalid or repeated identity")
	case len(v.Snapshots) == 0 || v.Snapshots[len(v.Snapshots)-1].Name != round:
		return errors.New("lacks the snapshot of the round")
	}
	for _, s := range v.Snapshots {
		if !guidPattern().MatchString(s.GUID) || !snapshotPattern().MatchString(s.Name) || !isNew(v.UUID+"@"+s.Name) || !isNew(v.UUID+"#"+s.GUID) {
			return fmt.Errorf("has the invalid or repeated snapshot %q", volume.Printable(s.Name))
		}
		if err := checkProperties(s.Properties, isUserProperty); err != nil {
			return err
		}
	}
	return checkProperties(v.Properties, IsCopied)
}

func checkProperties(properties map[string]string, isAllowed func(string) bool) error {
	for name, value := range properties {
		if !isAllowed(name) || strings.ContainsRune(value, 0) {
			return fmt.Errorf("has the property %q, which a round must not set", volume.Printable(name))
		}
	}
	return nil
}
