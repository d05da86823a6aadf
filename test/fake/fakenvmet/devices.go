package fakenvmet

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
)

const mapperMajor = 253

type devices struct{ *Kernel }

func (m devices) Create(name, uuid string, t mapper.Table) (mapper.Device, error) {
	if err := m.change(name, func() error {
		if _, exists := m.devices[name]; exists {
			return unix.EBUSY
		}
		m.minors++
		m.devices[name] = mapper.Device{Name: name, UUID: uuid, Major: mapperMajor, Minor: m.minors}
		return nil
	}); err != nil {
		return mapper.Device{}, err
	}
	if err := m.Reload(name, t); err != nil {
		return mapper.Device{}, errors.Join(err, m.Remove(name))
	}
	return m.Get(name)
}

func (m devices) Reload(name string, t mapper.Table) error {
	return m.change(name, func() error {
		d, exists := m.devices[name]
		if !exists {
			return unix.ENXIO
		}
		var chunk uint64
		if _, err := fmt.Sscanf(t.Params, "1 %d", &chunk); t.Target == "striped" && (err != nil || (t.Sectors-t.TailSectors)%chunk != 0) {
			return unix.EINVAL
		}
		d.Table = t
		m.devices[name] = d
		return nil
	})
}

func (m devices) Get(name string) (mapper.Device, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if d, exists := m.devices[name]; exists {
		return d, nil
	}
	return mapper.Device{}, mapper.ErrNotFound
}

func (m devices) Remove(name string) error {
	return m.change(name, func() error {
		for _, i := range m.items {
			if i.device == name {
				return unix.EBUSY
			}
		}
		for _, above := range m.devices {
			if strings.HasPrefix(above.Table.Params, fmt.Sprintf("%d:%d ", mapperMajor, m.devices[name].Minor)) {
				return unix.EBUSY
			}
		}
		delete(m.devices, name)
		return nil
	})
}

func (m devices) List() ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.devices)), nil
}
