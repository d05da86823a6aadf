package status

import (
	"fmt"
	"path"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

// Damage lists the data in which ZFS has recorded permanent errors. Pool is the name in Tarn, and Zpool the name in ZFS.
type Damage struct {
	Pool, Zpool string
	IsStandby   bool
	// Volumes has the IDs of the volumes whose data or snapshots are damaged. Datasets has the names of all other datasets.
	Volumes, Datasets []string
	// InMetadata and HasUnnamed are the fields of zfs.Damage.
	InMetadata, HasUnnamed bool
}

func (h Host) examineDamage() (l Results) {
	for _, d := range h.Damage {
		name, places := "pool "+d.Pool, d.places(h.Reconcile)
		if d.IsStandby {
			name = "standby " + name
		}
		r := rule("data of pool "+d.Pool, when(len(places) > 0, DataDamaged, name+" damaged", "ZFS has found permanent errors in the data of %s: %s",
			name, strings.Join(places, "; ")))
		if r.Reason != "" {
			r.Advice = d.advice()
		}
		l = append(l, r)
	}
	return l
}

func (d Damage) places(r *report.Reconcile) (list []string) {
	if len(d.Volumes) > 0 {
		list = append(list, nameVolumes(d.Volumes, r))
	}
	if len(d.Datasets) > 0 {
		list = append(list, plural(len(d.Datasets), "dataset")+" "+report.JoinNames(d.Datasets))
	}
	if d.InMetadata {
		list = append(list, "the metadata of "+d.Zpool)
	}
	if d.HasUnnamed {
		list = append(list, "blocks that Tarn cannot match to a volume")
	}
	return list
}

// advice puts the scrub before the restore. ZFS also logs the reads that have failed during an outage and succeeded after it
// (zio_done in module/zfs/zio.c), and a restore would replace that intact data with older data.
func (d Damage) advice() string {
	if !d.IsStandby {
		return fmt.Sprintf("replace any failing drive, and run `zpool scrub %[1]s` up to twice, because an outage also leaves such errors on intact data; "+
			"then restore only what `zpool status -v %[1]s` still lists", d.Zpool)
	}
	example := "VOLUME"
	if len(d.Volumes) == 1 {
		example = path.Base(d.Volumes[0])
	}
	return fmt.Sprintf("see `zpool status -v %[1]s`, run `tarn pool resend %[2]s %[3]s` on the active host for each volume, replace any failing drive, and run `zpool scrub %[1]s`",
		d.Zpool, d.Pool, example)
}

// nameVolumes lists some of the volumes, with their claims if the last reconcile has them. r can be nil.
func nameVolumes(ids []string, r *report.Reconcile) string {
	owners := map[string]string{}
	if r != nil && len(ids) > 0 {
		for _, p := range r.Pools {
			for i := range p.Volumes {
				if v := &p.Volumes[i]; v.Owner.Claim != "" || v.Owner.Pod != "" {
					owners[v.ID] = " (" + v.Owner.String() + ")"
				}
			}
		}
	}
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id + owners[id]
	}
	return plural(len(ids), "volume") + " " + report.JoinNames(names)
}
