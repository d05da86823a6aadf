package install

import (
	"encoding/json"
	"testing"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

func TestAKubeletCannotPoseAsARouter(t *testing.T) {
	var pods []kubectl.Pod
	if err := json.Unmarshal([]byte(`[
		{"metadata": {"labels": {"app.kubernetes.io/component": "router"}, "annotations": {"kubernetes.io/config.mirror": ""}}},
		{"metadata": {"labels": {"app.kubernetes.io/component": "controller"}}}]`), &pods); err != nil {
		t.Fatal(err)
	}
	if in := group(pods, false)[0]; len(in.Routers) != 0 || len(in.Controllers) != 1 {
		t.Errorf("found %d routers and %d controllers", len(in.Routers), len(in.Controllers))
	}
}
