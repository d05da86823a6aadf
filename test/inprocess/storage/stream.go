package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
)

// begin has the fields that Tarn reads from the first record of a real stream. See drr_begin in OpenZFS.
type begin struct{ _, Magic, Kind, _, _, To, From uint64 }

// stream follows begin as JSON.
type stream struct {
	fakezfs.Stream
	FSType   string
	FSBytes  int64
	DiskData []byte
}

// Send implements replica.ZFS.
func (z ZFS) Send(ctx context.Context, spec zfs.SendSpec, consume func(io.Reader) error) error {
	s, err := z.SendStream(ctx, spec)
	if err != nil {
		return err
	}
	z.host.mu.Lock()
	i := z.host.images[s.To]
	z.host.mu.Unlock()
	var out bytes.Buffer
	if err := binary.Write(&out, binary.LittleEndian, begin{Magic: 0x2f5bacbac, Kind: 1, To: s.To, From: s.From}); err != nil {
		return err
	}
	if err := json.NewEncoder(&out).Encode(stream{s, i.fsType, i.fsBytes, i.data}); err != nil {
		return err
	}
	return consume(&out)
}

// Receive implements replica.ZFS.
func (z ZFS) Receive(ctx context.Context, spec zfs.ReceiveSpec, in io.Reader) error {
	var s stream
	if err := errors.Join(binary.Read(in, binary.LittleEndian, &begin{}), json.NewDecoder(in).Decode(&s)); err != nil || fmt.Sprint(s.To) != spec.GUID {
		return errors.Join(zfs.ErrBadStream, err)
	}
	if err := z.ReceiveStream(ctx, spec, s.Stream); err != nil || s.Type != zfs.Volume {
		return err
	}
	zvol, _, _ := zfs.CutSnapshot(spec.Snapshot)
	if !z.host.disk(zvol) {
		z.host.addDisk(zvol, s.VolumeBytes)
	}
	z.host.mu.Lock()
	z.host.images[s.To] = image{s.FSType, s.FSBytes, s.DiskData}
	z.host.mu.Unlock()
	z.host.loadImage(spec.Snapshot, zvol)
	z.host.resizeDisk(zvol, s.VolumeBytes)
	return nil
}
