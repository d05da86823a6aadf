//go:build owners

package owners

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/lab/controlplane"
	"github.com/tarn-csi/tarn/test/poll"
)

// controllers has the loops of the controller manager that act on claims.
var controllers = []string{
	"persistentvolume-binder-controller", "persistentvolumeclaim-protection-controller", "persistentvolume-protection-controller",
	"garbage-collector-controller", "namespace-controller", "resourcequota-controller", "statefulset-controller", "serviceaccount-controller",
}

// cluster is a control plane on loopback. It has the users admin and operator. The latter runs the plugin.
type cluster struct{ controlplane.Plane }

func startCluster(t *testing.T) cluster {
	return cluster{controlplane.Start(t, "--pvclaimbinder-sync-period=2s", "--kube-api-qps=200", "--kube-api-burst=400", "--controllers="+strings.Join(controllers, ","))}
}

func (c cluster) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.Try(t, "", args...)
	rig.Must(t, err)
	return out
}

// create takes YAML objects in the flow style.
func (c cluster) create(t *testing.T, objects ...string) {
	t.Helper()
	_, err := c.Try(t, documents(objects), "create", "--filename=-")
	rig.Must(t, err)
}

func documents(objects []string) string { return "---\n" + strings.Join(objects, "\n---\n") + "\n" }

// await polls until a JSONPath of an object has a value.
func (c cluster) await(t *testing.T, namespace, object, path, want string) {
	t.Helper()
	poll.Retry(t, fmt.Sprintf("%s of %s/%s", path, namespace, object), func() error {
		got, err := c.Try(t, "", "get", "--namespace="+namespace, object, "--output=jsonpath="+path)
		if err == nil && got != want {
			return fmt.Errorf("it is %q, want %q", got, want)
		}
		return err
	})
}
