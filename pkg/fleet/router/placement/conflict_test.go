package placement

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// vanishing is a store in which another router removes the Lease between Create and Find.
type vanishing struct{ Store }

func (vanishing) Create(context.Context, string, string) (kube.Placement, bool, error) {
	return kube.Placement{}, false, nil
}

func (vanishing) Find(context.Context, string) (kube.Placement, bool, error) {
	return kube.Placement{}, false, nil
}

func TestALeaseThatAnotherRouterRemovesAbortsTheCall(t *testing.T) {
	if err := Place(t.Context(), vanishing{}, Request{Name: "v", Candidates: []string{"a"}}); fault.Kind(err) != fault.Busy {
		t.Errorf("got %v, want fault.Busy", err)
	}
}
