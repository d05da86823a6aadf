package localaccess_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// hungMachine ignores the deadline of a release, as a system call would.
type hungMachine struct {
	*host
	end chan struct{}
}

func (m hungMachine) Release(context.Context, grant.Grant) error {
	<-m.end
	return errors.New("the release has hung")
}

func TestHungDetachesLeaveThePoolUsable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		machine := hungMachine{h, make(chan struct{})}
		defer close(machine.end)
		h.local.Machine = machine
		for i := range 10 {
			v := h.MustCreate(rig.With(rig.Request(fmt.Sprint("near-", i), "nfs"), "localAccess", "true"))
			h.MustPublish(rig.To(v, rig.NodeA))
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			err := h.Unpublish(ctx, v.ID, "")
			if cancel(); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v", err)
			}
		}
		_, _, err := h.Observer().List(t.Context(), 0, "")
		rig.Must(t, err)
	})
}
