package keyservice

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// Whoever can create a Secret can obtain the token of the routers, and so the CA. Only the first host can read
// whether its pools have used a master key. That host therefore decides, and a router creates the Secret.

var errNotEnrolled = errors.New("this pod has no certificate yet")

// requestMaster makes a router create the master key. It waits for the pod's certificate, because the key changes
// that of the service, which the kubelet then needs a minute or two to deliver.
func (e *Enroller) requestMaster(ctx context.Context) error {
	if !e.hasEnrolled.Load() {
		return errNotEnrolled
	}
	_, err := ask(ctx, e.Dir, e.Node, foundingPath)
	return err
}

// foundMaster creates the master key for the host on a node, unless the Secret exists.
func (k *Keeper) foundMaster(ctx context.Context, node string) error {
	if node != k.Founder || k.Secret == "" {
		return fmt.Errorf("%w: the router's list of hosts does not let %s create the master key: wait until all pods have the same list", kube.ErrTokenRefused, node)
	}
	if _, err := k.storeNewMaster(ctx); kube.StatusCode(err) != http.StatusConflict {
		return err
	}
	return nil
}
