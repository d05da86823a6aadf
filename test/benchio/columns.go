package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
)

// The names of the columns, in the order of the tables.
const (
	byDefault = "default"
	again     = "again"
	tarn      = "tarn"
	byHand    = "hand"
	local     = "local"
)

var columnNames = []string{byDefault, again, tarn, byHand, local}

// column is a mounted volume with one choice of settings.
type column struct {
	name, volume string
	// guest has the volume at /mnt/VOLUME.
	guest guest
}

// settings holds the arguments for the functions export_PROTOCOL, attach_PROTOCOL and set_sysfs of
// steps.sh.
type settings struct{ export, attach, sysfs []string }

// handTuning holds the settings that gave the fastest sequential I/O, by protocol.
var handTuning = map[string]settings{
	"iscsi": {
		export: []string{"InitialR2T=No", "FirstBurstLength=1048576", "MaxBurstLength=4194304"},
		attach: []string{"node.session.iscsi.FirstBurstLength=1048576", "node.session.queue_depth=128"},
		sysfs:  []string{"queue/max_sectors_kb=4096", "queue/scheduler=none", "read_ahead_kb=4096"},
	},
	"nfs": {export: []string{"xattr=sa", "atime=off"}, sysfs: []string{"read_ahead_kb=4096"}},
}

// columns creates and fills one volume for each column.
func (p *pair) columns(ctx context.Context, protocol string) ([]column, error) {
	var list []column
	for _, name := range columnNames {
		c := column{name: name, volume: protocol + "-" + name, guest: p.node}
		var err error
		switch name {
		case local:
			c.guest = p.storage
			err = p.storage.do(ctx, "local_"+protocol, c.volume)
		case tarn:
			err = p.stage(ctx, protocol, c.volume)
		case byHand:
			err = p.mount(ctx, protocol, c.volume, handTuning[protocol])
		default:
			err = p.mount(ctx, protocol, c.volume, settings{})
		}
		if err == nil {
			_, err = c.fio(ctx, fill)
		}
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// mount creates and mounts a volume without Tarn.
func (p *pair) mount(ctx context.Context, protocol, volume string, s settings) error {
	name := []string{volume}
	if err := p.storage.do(ctx, "export_"+protocol, slices.Concat(name, s.export)...); err != nil {
		return err
	}
	if err := p.node.do(ctx, "attach_"+protocol, slices.Concat(name, s.attach)...); err != nil {
		return err
	}
	return p.node.do(ctx, "set_sysfs", slices.Concat(name, s.sysfs)...)
}

// stage creates and mounts a volume with Tarn's defaults.
func (p *pair) stage(ctx context.Context, protocol, volume string) error {
	const capability = `{"mount":{},"access_mode":{"mode":"SINGLE_NODE_WRITER"}}`
	id := "tank/" + volume
	_, err := p.storage.output(ctx, "bin/csi-call", "csi.v1.Controller/CreateVolume", fmt.Sprintf(
		`{"name":%q,"capacity_range":{"required_bytes":%d},"volume_capabilities":[%s],"parameters":{"protocol":%q}}`, volume, int64(2<<30), capability, protocol))
	if err != nil {
		return err
	}
	answer, err := p.storage.output(ctx, "bin/csi-call", "csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(
		`{"volume_id":%q,"node_id":"node@%s","volume_capability":%s}`, id, nodeAddress, capability))
	if err != nil {
		return err
	}
	var published struct {
		Context json.RawMessage `json:"publish_context"`
	}
	if err := json.Unmarshal([]byte(answer), &published); err != nil {
		return err
	}
	_, err = p.node.output(ctx, "bin/csi-call", "csi.v1.Node/NodeStageVolume", fmt.Sprintf(
		`{"volume_id":%q,"publish_context":%s,"staging_target_path":"/mnt/%s","volume_capability":%s}`, id, published.Context, volume, capability))
	if err != nil || protocol != "iscsi" {
		return err
	}
	return p.node.do(ctx, "stop_initialization", volume)
}
