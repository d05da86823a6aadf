package storage

import (
	"context"
)

// Devices inspects the host's zvols.
type Devices struct{ Host *Host }

// Users implements controller.Devices.
func (d Devices) Users(_ context.Context, dataset string) ([]string, error) {
	switch {
	case d.Host.Disk(zvolDir+dataset) == nil:
		return nil, errNoDevice
	case d.Host.claimed(dataset):
		return []string{"the iSCSI backstore of a test"}, nil
	}
	return nil, nil
}

// Filesystem implements controller.Devices.
func (d Devices) Filesystem(_ context.Context, dataset string) (fsType, what string, err error) {
	disk := d.Host.Disk(zvolDir + dataset)
	switch {
	case disk == nil:
		return "", "", errNoDevice
	case disk.Blank():
		return "", "nothing", nil
	case disk.FSType() == "":
		return "", "unknown data", nil
	}
	return disk.FSType(), "a filesystem of type " + disk.FSType(), nil
}
