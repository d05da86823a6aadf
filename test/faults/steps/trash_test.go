//go:build faults

package steps

import (
	"context"
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestEachStepOnFakesWithTrash(t *testing.T) {
	tourFakes(t, []Use{
		{Name: "nfs", Parameters: map[string]string{"protocol": "nfs", "thin": "false", "keepDeleted": "7d"}},
		{Name: "iscsi-encrypted", Block: true, Parameters: map[string]string{"protocol": "iscsi", "encryption": "on", "keepDeleted": "7d"}},
	}, trashCalls, "testdata/trash.txt")
}

// trashCalls deletes and restores a volume and its clone, and then discards both.
func trashCalls(l *lifecycle) []call {
	const v, cloned = "v", "cloned"
	command := func(name, volume string, do func(*controller.Service, context.Context, report.TrashEntry) error) call {
		return call{name: name, reconciled: true, do: func(ctx context.Context) (proto.Message, error) {
			s := l.world.(*fakes).Volumes
			if len(s.Pools().Operations()) > 0 { // an interrupted attempt is still running
				return commandResult(ctx, fault.Busy)
			}
			e, err := s.Trash().List(ctx).Find(id(volume))
			if err == nil {
				err = do(s, ctx, e)
			}
			if errors.Is(err, fault.NotFound) { // the tour checks that an earlier attempt did the work
				err = nil
			}
			return commandResult(ctx, err)
		}}
	}
	restore := func(s *controller.Service, ctx context.Context, e report.TrashEntry) error {
		_, err := s.Trash().Restore(ctx, e)
		return err
	}
	discard := func(s *controller.Service, ctx context.Context, e report.TrashEntry) error {
		return s.Trash().Discard(ctx, e)
	}
	return slices.Concat(
		unnamed(l.create("", v, nil, ""), l.publish(v), l.stage(v), l.nodePublish(v, l.write(v)), l.nodeUnpublish(v), l.unstage(v), l.unpublish(v)),
		[]call{
			l.create("", cloned, l.fromVolume(v), ""), l.delete("DeleteVolume", v), l.delete("DeleteVolume of a clone", cloned),
			command("tarn trash restore", v, restore), command("tarn trash restore of a clone", cloned, restore),
		},
		l.used(v), l.used(cloned),
		[]call{
			l.delete("", v), l.delete("", cloned),
			command("tarn trash empty with dependents", v, discard),
			command("tarn trash empty", cloned, discard),
		})
}
