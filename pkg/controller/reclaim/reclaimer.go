package reclaim

import (
	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/destroy"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/controller/trash"
)

// Config holds the dependencies of a Reclaimer.
type Config struct {
	ZFS pool.ZFS
	Log logrus.FieldLogger
}

// Reclaimer deletes volumes, and frees their space when nothing needs it any more.
type Reclaimer struct {
	cfg       Config
	pools     *pool.Set
	publisher *publish.Publisher
	destroyer *destroy.Destroyer
	bin       *trash.Bin
	guard     *room.Guard

	logOnce op.LogOnce
}

// New returns a Reclaimer.
func New(cfg Config, pools *pool.Set, publisher *publish.Publisher, destroyer *destroy.Destroyer, bin *trash.Bin, guard *room.Guard) *Reclaimer {
	return &Reclaimer{cfg: cfg, pools: pools, publisher: publisher, destroyer: destroyer, bin: bin, guard: guard}
}
