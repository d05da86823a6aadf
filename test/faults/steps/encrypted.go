package steps

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func (u Use) encrypted() bool { return u.Parameters["encryption"] == "on" }

// encryptedCalls returns the lifecycle of an encrypted volume. Only the calls that create, copy
// or change a wrapped key get faults. The key changes while a tombstone and two clones share it.
func (l *lifecycle) encryptedCalls() []call {
	const v, restored, cloned, copied = "v", "restored", "cloned", "copied"
	return slices.Concat(
		[]call{l.create("CreateVolume", v, nil, "")},
		unnamed(l.publish(v), l.stage(v), l.nodePublish(v, l.write(v)), l.nodeUnpublish(v), l.unstage(v), l.unpublish(v)),
		[]call{
			{do: l.takeSnapshot(v)},
			l.create("CreateVolume from a snapshot", restored, l.fromSnapshot, ""),
			l.create("CreateVolume from a volume", cloned, l.fromVolume(v), ""),
			l.create("CreateVolume by a full copy", copied, l.fromSnapshot, "full"),
			l.delete("", v), l.keys("rewrap", cloned), l.keys("rekey", cloned),
			l.keys("verify", ""),
		},
		l.used(copied),
		[]call{l.delete("", copied), l.delete("", cloned), l.delete("", restored), {reconciled: true, do: l.deleteSnapshot}})
}

// keys returns a `tarn keys` command as a call. Without a volume, the command applies to all
// volumes and gets no faults.
func (l *lifecycle) keys(action, volume string) call {
	c, target := call{volume: volume}, allVolumes
	if volume != "" {
		c.name, target = "tarn keys "+action, id(volume)
	}
	c.do = func(ctx context.Context) (proto.Message, error) {
		return commandResult(ctx, l.world.Keys(ctx, action, target))
	}
	return c
}

// commandResult converts the result of a command to that of an RPC.
func commandResult(ctx context.Context, err error) (proto.Message, error) {
	switch {
	case err == nil:
		return &emptypb.Empty{}, nil
	case ctx.Err() != nil:
		return nil, status.FromContextError(ctx.Err()).Err()
	case errors.Is(err, fault.Busy):
		return nil, status.Error(codes.Aborted, err.Error())
	default:
		return nil, status.Error(codes.Internal, err.Error()) // a command has only one failure code
	}
}

// allVolumes is the target of World.Keys that selects all volumes.
const allVolumes = "--all"
