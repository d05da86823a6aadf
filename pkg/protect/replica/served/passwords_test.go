package served_test

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/served"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestADigestFollowsTheStoredPassword(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.Pools[0].CHAP = volume.CHAPSecrets })
	v := e.MustCreate(rig.Request("v", volume.ISCSI))
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/v")
	rig.Must(t, err)
	s, uuid := served.Pool{Pool: e.Pools().Find("tank"), Controller: e.Service}, record.UUIDOf(d)
	digest := func() string {
		text, err := s.PasswordDigest(uuid, "worker-a")
		rig.Must(t, err)
		return text
	}
	var digests []string
	for _, password := range []string{"sixteen-letters!", "other-characters", "sixteen-letters!"} {
		r := rig.To(v, rig.NodeA)
		r.Secrets = map[string]string{"node.session.auth.username": "user", "node.session.auth.password": password}
		e.MustPublish(r)
		digests = append(digests, digest())
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	}
	if digests[0] == digests[1] || digests[0] != digests[2] || digest() != "" {
		t.Errorf("got %q, and %q without a password", digests, digest())
	}
	_, err = s.PasswordDigest(uuid, "../worker-a")
	rig.WantKind(t, err, fault.Invalid)
}
