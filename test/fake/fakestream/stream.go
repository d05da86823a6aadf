package fakestream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// begin is the start of a stream. The fields up to From are those of a real stream.
type begin struct {
	_, Magic, Kind, _, _, To, From int64
	Version, DiskBytes             int64
	IsRaw, IsResumed               bool
	Key                            [zfs.KeyBytes]byte
	Checksum                       [sha256.Size]byte
}

func (b begin) token() string { return fmt.Sprint(b.From, b.To, b.IsRaw) }

// ResumePoint decodes a token.
func (p *Pool) ResumePoint(_ context.Context, token string) (from, to string, err error) {
	_, err = fmt.Sscan(token, &from, &to)
	return strings.TrimPrefix(from, "0"), to, err
}

// ends returns the snapshots of a stream, and fills in the fields of b that identify it.
func (p *Pool) ends(s zfs.SendSpec, b *begin) (to *node, err error) {
	from, to := cmp.Or(p.find(s.From), p.findBookmark(s.From)), p.find(s.Snapshot)
	if b.IsRaw, b.IsResumed = s.IsRaw, s.Token != ""; b.IsResumed {
		_, err = fmt.Sscan(s.Token, &b.From, &b.To, &b.IsRaw)
		byGUID := map[int64]*node{}
		for _, n := range p.all() {
			byGUID[n.guid] = n
		}
		from, to = cmp.Or(byGUID[b.From], &node{guid: b.From}), byGUID[b.To] // the base can be a bookmark
	}
	if to == nil || from == nil && s.From != "" {
		return nil, zfs.ErrNotExist
	}
	b.From, b.To = cmp.Or(from, &node{}).guid, to.guid
	return to, err
}

// Send produces a stream that has all data of the snapshot.
func (p *Pool) Send(ctx context.Context, s zfs.SendSpec, consume func(io.Reader) error) error {
	var stream []byte
	var damage error
	err := p.run(ctx, "send "+s.Snapshot, func() error {
		b := begin{Magic: 0x2f5bacbac, Kind: 1}
		to, err := p.ends(s, &b)
		if err != nil {
			return err
		}
		if b.Version, b.Checksum = to.version, sha256.Sum256([]byte(to.data)); to.of.isDisk {
			b.DiskBytes = 1
		}
		copy(b.Key[:], to.root().key)
		stream, err = binary.Append(nil, binary.LittleEndian, b)
		stream = append(stream, to.data...)
		if to.fault == Unreadable {
			stream, damage = stream[:len(stream)-1], errors.New("input/output error")
		}
		return err
	})
	if err != nil {
		return err
	}
	return cmp.Or(damage, consume(bytes.NewReader(stream)))
}

// Receive stores a stream, or keeps a token if the stream is damaged.
func (p *Pool) Receive(ctx context.Context, s zfs.ReceiveSpec, stream io.Reader) error {
	var b begin
	if err := binary.Read(stream, binary.LittleEndian, &b); err != nil || fmt.Sprint(b.To) != s.GUID {
		return zfs.ErrBadStream
	}
	name, _, _ := zfs.CutSnapshot(s.Snapshot)
	if err := p.run(ctx, "receive "+name, func() error { return p.beginReceive(name, s, b) }); err != nil {
		return err
	}
	data, err := io.ReadAll(stream)
	if err != nil || sha256.Sum256(data) != b.Checksum {
		return zfs.ErrBadStream
	}
	return p.with(ctx, "finish", name, func(d *node) error {
		if cmp.Or(d.previous(), &node{}).guid != d.base {
			return zfs.ErrMismatch
		}
		if d.data, d.version, d.token = string(data), b.Version, ""; b.IsRaw {
			d.root().key = b.Key[:]
		}
		err := p.snapshot(s.Snapshot)
		if err == nil {
			d.previous().guid = b.To
		}
		return err
	})
}

func (p *Pool) beginReceive(name string, s zfs.ReceiveSpec, b begin) error {
	if d := p.find(name); b.IsResumed != (d != nil && d.token != "") || b.IsResumed && d.token != b.token() {
		return errors.New("the stream does not match the state of an interrupted receive")
	} else if b.IsResumed {
		return nil
	}
	var origin *node
	if len(s.Properties) > 0 && s.Properties[0].Name == "origin" {
		origin, s.Properties = p.find(s.Properties[0].Value), s.Properties[1:]
	}
	if b.From == 0 || origin != nil {
		if err := p.create(zfs.Spec{Name: name, VolumeBytes: b.DiskBytes, Properties: s.Properties}, origin); err != nil {
			return err
		}
	}
	d := p.find(name)
	if b.From != 0 && (d == nil || !d.accepts(b)) {
		return errors.New("the destination does not match the base of the stream")
	}
	if d.fault == Mismatched {
		return zfs.ErrMismatch
	}
	d.token, d.base = b.token(), cmp.Or(d.previous(), &node{}).guid
	return nil
}

// accepts reports whether a dataset equals the base of a stream. Only a raw stream must directly follow its base.
func (n *node) accepts(b begin) bool {
	return !n.isWritten() && (n.previous().guid == b.From || !b.IsRaw && n.previous().accepts(b))
}

// AbortReceive discards a token.
func (p *Pool) AbortReceive(ctx context.Context, dataset string) error {
	return p.with(ctx, "abort", dataset, func(d *node) error {
		if d.token = ""; len(d.snapshots) > 0 {
			return nil
		}
		return p.destroy(d)
	})
}
