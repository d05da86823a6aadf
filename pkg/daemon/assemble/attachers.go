package assemble

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi/redirect"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs/forward"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nvme"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Loop is the background work of a follower. It ends with its context.
type Loop func(context.Context, node.Staged) error

// nodeProtocol holds the constructors of the node's side of a protocol.
type nodeProtocol struct {
	attacher func(c config.Config, nodeName string, runner *run.Runner) (attach.Attacher, error)
	follower func(c config.Config, n *node.Config) (f attach.Follower, loop Loop)
}

// nodeProtocols has a row for each of volume.Protocols.
var nodeProtocols = map[string]nodeProtocol{
	volume.NFS:   {newNFSAttacher, newNFSFollower},
	volume.ISCSI: {newISCSIAttacher, newISCSIFollower},
	volume.NVMe:  {newNVMeAttacher, newNVMeFollower},
}

// Attachers returns the attachers of the enabled protocols, by name.
func Attachers(c config.Config, nodeName string, runner *run.Runner) (map[string]attach.Attacher, error) {
	attachers := map[string]attach.Attacher{}
	if c.LocalOnly {
		return attachers, nil
	}
	for _, protocol := range c.Protocols {
		a, err := nodeProtocols[protocol].attacher(c, nodeName, runner)
		if err != nil {
			return nil, err
		}
		attachers[protocol] = a
	}
	return attachers, nil
}

// Follower changes n so that the volumes of a protocol follow their pool to another host. The
// caller must run loop in the background.
func Follower(protocol string, c config.Config, n *node.Config) (f attach.Follower, loop Loop) {
	return nodeProtocols[protocol].follower(c, n)
}

func newNFSAttacher(_ config.Config, _ string, runner *run.Runner) (attach.Attacher, error) {
	return nfs.New(runner), nil
}

func newNFSFollower(c config.Config, n *node.Config) (attach.Follower, Loop) {
	v4, v6 := c.Directory.NFSNetworks()
	rules := forward.Open(forward.Config{Driver: c.DriverName, Node: n.NodeID, IPv4: v4, IPv6: v6, RunDir: c.RunDir, Log: n.Log})
	n.NFSForwarder = rules
	return rules, func(ctx context.Context, _ node.Staged) error {
		rules.Run(ctx)
		return nil
	}
}

func newISCSIAttacher(c config.Config, nodeName string, runner *run.Runner) (attach.Attacher, error) {
	scheme, err := c.Naming()
	if err != nil {
		return nil, err
	}
	return iscsi.New(runner, iscsi.Config{Names: iscsi.Names{Scheme: scheme, Node: nodeName}, ReplacementTimeout: c.ISCSIOutage}), nil
}

func newISCSIFollower(c config.Config, n *node.Config) (attach.Follower, Loop) {
	direct := n.Attachers[volume.ISCSI].(*iscsi.Attacher)
	redirects := redirect.New(direct.Names().Scheme.BaseIQN(), c.Directory.RedirectPort, n.Log)
	sessions := iscsi.NewFollower(direct, redirects, c.Directory.ISCSIOutage)
	n.Attachers[volume.ISCSI] = sessions
	return sessions, func(ctx context.Context, _ node.Staged) error { return sessions.Run(ctx, n.Log) }
}

func newNVMeAttacher(c config.Config, nodeName string, runner *run.Runner) (attach.Attacher, error) {
	scheme, err := c.NVMeNaming()
	if err != nil {
		return nil, err
	}
	return nvme.New(runner, nvme.Config{Names: nvme.Names{Scheme: scheme, Node: nodeName}, Outage: c.ISCSIOutage, MoveOutage: c.Directory.ISCSIOutage}), nil
}

func newNVMeFollower(_ config.Config, n *node.Config) (attach.Follower, Loop) {
	follower := nvme.NewFollower(n.Attachers[volume.NVMe].(*nvme.Attacher))
	return follower, func(ctx context.Context, staged node.Staged) error {
		follower.Run(ctx, n.Log, func() (targets []attach.Target, err error) {
			stages, err := staged.Stages()
			for _, s := range stages {
				if s.Protocol == volume.NVMe {
					targets = append(targets, s.Target)
				}
			}
			return targets, err
		})
		return nil
	}
}
