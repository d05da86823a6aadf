package zfs

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Space holds the accounting of a filesystem or zvol. Each field is the property of that name, and zero if it is unset.
type Space struct {
	AvailableBytes, UsedBytes, ReferencedBytes    int64
	UsedByDatasetBytes, UsedByRefreservationBytes int64
	QuotaBytes, RefquotaBytes                     int64
}

func (s *Space) fields() map[string]*int64 {
	return map[string]*int64{
		"available": &s.AvailableBytes, "used": &s.UsedBytes, "quota": &s.QuotaBytes, "refquota": &s.RefquotaBytes,
		"referenced": &s.ReferencedBytes, "usedbydataset": &s.UsedByDatasetBytes, "usedbyrefreservation": &s.UsedByRefreservationBytes,
	}
}

// Space returns the accounting of a dataset from Get.
func (d Dataset) Space() (s Space) {
	for name, field := range s.fields() {
		*field = d.Bytes(name)
	}
	return s
}

// Space reads the accounting of a dataset. For a missing one, it returns either ErrNotExist or ErrNoParent.
// After UseModule, it normally starts no process. Unlike with Lookup, that also holds for a dataset that is
// missing, is being received, or has its own mountpoint.
func (c *Client) Space(ctx context.Context, name string) (s Space, err error) {
	var isMissing bool
	done, err := c.viaModule(ctx, "get", func() (ok bool) {
		list, err := c.module.properties(name)
		if isMissing = errors.Is(err, unix.ENOENT); isMissing {
			_, err = c.module.properties(PoolOf(name)) // a missing /dev/zfs gives ENOENT too
			return err == nil
		}
		s, ok = convertSpace(name, list)
		return ok && err == nil
	})
	switch {
	case err != nil:
		return Space{}, err
	case !done:
		d, err := c.Get(ctx, name)
		return d.Space(), err
	case isMissing:
		return Space{}, fmt.Errorf("%s: %w", name, ErrNotExist)
	}
	return s, nil
}

// convertSpace converts a response of the module. It returns false if a number is missing.
func convertSpace(dataset string, list nvlist) (s Space, ok bool) {
	for name, field := range s.fields() {
		value, _ := list.property(dataset, name)
		bytes, ok := value.(uint64)
		if !ok {
			return Space{}, false
		}
		*field = int64(bytes)
	}
	return s, true
}
