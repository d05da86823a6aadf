package kube

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

func TestARouterReportsUnlessAnotherProvisionerLeads(t *testing.T) {
	cluster, api := emptyCluster(t)
	leader := &Leader{Driver: "io.github.tarn-csi"}
	for _, step := range []struct {
		lease, leader string
		age           time.Duration
		want          bool
	}{
		{"another-driver", "worker-2", 0, true},
		{"io-github-tarn-csi", "worker-2", 0, false},
		{"io-github-tarn-csi", "worker-2", time.Hour, true},
		{"io-github-tarn-csi", "", 0, true},
		{"io-github-tarn-csi", "worker-1-example", 0, true},
	} {
		cluster.Put(fakekube.Leases, step.lease, map[string]any{"holderIdentity": step.leader, "renewTime": metav1.NewMicroTime(time.Now().Add(-step.age))})
		if err := leader.read(t.Context(), api, "worker-1.example"); err != nil || leader.IsHere() != step.want {
			t.Errorf("%+v: got %v, %v", step, leader.IsHere(), err)
		}
	}
}
