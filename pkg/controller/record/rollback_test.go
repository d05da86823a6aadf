package record_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestRollbackMark(t *testing.T) {
	const stored = `{"sizeBytes":2048,"reservedBytes":4096}`
	same(t, "encoded", stored, must((&record.RollbackMark{SizeBytes: 2048, ReservedBytes: 4096}).Setting()).Value)
	for _, c := range []struct {
		mark, property, size string
		want                 int64
	}{
		{stored, "volsize", "1024", 2048}, {stored, "volsize", "8192", 8192}, {stored, "refquota", "1024", 1024}, {"damaged", "volsize", "1024", 1024},
	} {
		r, _ := record.Read(volume.ID{}, properties{"tarn:name": `"v"`, "tarn:rollback": c.mark, c.property: c.size}.on("tank/csi/v"))
		same(t, "the size with "+c.mark, c.want, r.SizeBytes)
	}
}

func TestSnapshotObject(t *testing.T) {
	object, stored := record.SnapshotObject{Namespace: "shop", Name: "nightly"}, properties{"tarn:snapshot": `{"namespace":"shop","name":"nightly"}`}
	same(t, "encoded", stored, properties{}.add(must(object.AppendTo(nil))...))
	same(t, "decoded", object, record.ReadSnapshotObject(stored.on("tank/csi/v@s")))
	same(t, "without metadata", nil, must(record.SnapshotObjectOf(nil).AppendTo(nil)))
}
