package publish_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAWritableDiskStoresEachWrite(t *testing.T) {
	for name, c := range map[string]struct {
		protocol, parent string
		parameters       map[string]string
		isReadOnly       bool
		want             string
	}{
		"iSCSI":                    {protocol: "iscsi", want: "always"},
		"the parent has standard":  {protocol: "iscsi", parent: "standard", want: "always"},
		"the parent has disabled":  {protocol: "iscsi", parent: "disabled", want: "disabled"},
		"the class has its choice": {protocol: "iscsi", parameters: map[string]string{"zfs.sync": "standard"}, want: "standard"},
		"ephemeral":                {protocol: "iscsi", parameters: map[string]string{class.ParamEphemeral: "true"}, want: "standard"},
		"read-only":                {protocol: "iscsi", isReadOnly: true, want: "standard"},
		"NFS":                      {protocol: "nfs", want: "standard"},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			if c.parent != "" {
				rig.Must(t, e.Pool.Put(rig.Parent, "sync", c.parent))
			}
			create := rig.Request("v", c.protocol)
			create.Parameters = class.Merge(create.Parameters, c.parameters)
			r := rig.To(e.MustCreate(create), rig.NodeA)
			r.ReadOnly = c.isReadOnly
			e.MustPublish(r)
			d, err := e.Pool.Get(t.Context(), rig.Parent+"/v")
			rig.Must(t, err)
			if got, _ := d.Value("sync"); got != c.want {
				t.Errorf("the volume has sync=%s, want %s", got, c.want)
			}
		})
	}
}
