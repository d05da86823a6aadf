package daemon

import (
	"context"
	"io"
	"net/http"
	"testing"

	"github.com/sirupsen/logrus"
	logs "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestOpenClusterIsSilentOutsideKubernetes(t *testing.T) {
	log, hook := logs.NewNullLogger()
	log.SetLevel(logrus.DebugLevel)
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	for _, c := range []config.Config{{Mode: config.All, Events: true}, {Mode: config.Controller, Events: true}, {Mode: config.Controller}, {Mode: config.Node, Events: true}} {
		if k := openCluster(c, log); k != nil || len(hook.AllEntries()) != 0 {
			t.Errorf("%s, %t: %v, the log has %v", c.Mode, c.Events, k, hook.AllEntries())
		}
	}
}

// The result of the CSIDriver check is exported as a metric, even if events are disabled.
func TestTheCSIDriverObjectIsCompared(t *testing.T) {
	c := config.Default()
	c.Events, c.Ephemeral.Pool = false, "tank"
	log, _ := logs.NewNullLogger()
	account, err := kube.OpenAccount(fakekube.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/apis/storage.k8s.io/v1/csidrivers/"+c.DriverName {
			t.Errorf("%s %s is asked", r.Method, r.URL.Path)
		}
		_, _ = io.WriteString(w, `{"spec": {"attachRequired": true, "volumeLifecycleModes": ["Persistent"]}}`)
	})))
	if err != nil {
		t.Fatal(err)
	}
	k := newCluster(account, c, log)
	o := newMonitor(c, log)
	o.sources.CSIDriver = k.watcher.Fields
	o.server()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan struct{})
	go func() { k.run(ctx); close(ended) }()
	differ := map[string]float64{}
	poll.Until(t, "the metric", func() bool {
		families, err := o.metrics.Gatherer().Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			for _, s := range f.GetMetric() {
				if f.GetName() == "tarn_csidriver_differs" {
					differ[s.GetLabel()[0].GetValue()] = s.GetGauge().GetValue()
				}
			}
		}
		return len(differ) > 0
	})
	cancel()
	<-ended
	if len(differ) != 5 || differ["attachRequired"] != 0 || differ["volumeLifecycleModes"] != 1 || differ["podInfoOnMount"] != 1 {
		t.Errorf("the metric is %v", differ)
	}
}
