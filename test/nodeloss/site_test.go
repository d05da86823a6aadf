//go:build nodeloss

package nodeloss

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/csi"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/lab/controlplane"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	driver    = install.DefaultDriver
	tarn      = "../../bin/tarn"
	manifests = "../../deploy/kubernetes/overlays/combined/objects.yaml"
)

var controllers = []string{
	"node-lifecycle-controller", "taint-eviction-controller", "persistentvolume-attach-detach-controller", "persistentvolume-binder-controller",
	"statefulset-controller", "deployment-controller", "replicaset-controller", "daemonset-controller", "ephemeral-volume-controller",
	"persistentvolumeclaim-protection-controller", "serviceaccount-controller", "job-controller", "pod-garbage-collector-controller",
}

// site is a cluster with two routers and a storage host.
type site struct {
	controlplane.Plane
	*cluster
	host     *rig.Env
	machines *fakesite.Site
	routers  []routerPod
	// silences maps the name of a node to a function that makes the host refuse to answer about it.
	silences sync.Map

	mu sync.Mutex
	// requests counts those of the routers by method and resource.
	requests map[string]int
}

// routerPod is a router with its attacher.
type routerPod struct {
	router, attacher controlplane.Process
	config           string
}

func (r routerPod) kill() {
	r.router.Kill()
	r.attacher.Kill()
}

func newSite(t *testing.T) *site {
	if os.Getenv(controlplane.Variable) == "" {
		t.Fatalf("%s is not set: run `make node-loss`", controlplane.Variable)
	}
	s := &site{Plane: controlplane.Start(t, "--controllers="+strings.Join(controllers, ",")), requests: map[string]int{}}
	s.Run(t, nil, controlplane.Program("kube-scheduler"), "--kubeconfig="+s.Path("admin"), "--secure-port=0", "--leader-elect=false")
	config, err := clientcmd.BuildConfigFromFlags("", s.Path("admin"))
	rig.Must(t, err)
	config.QPS = -1
	s.startHost(t)
	s.cluster = watchCluster(t, kubernetes.NewForConfigOrDie(config), s.isPublished)
	s.grantRights(t, config)
	s.startRouters(t)
	return s
}

func (s *site) apply(t *testing.T, objects ...string) {
	t.Helper()
	_, err := s.Try(t, "---\n"+strings.Join(objects, "\n---\n")+"\n", "create", "--filename=-")
	rig.Must(t, err)
}

// grantRights applies the chart's roles, and writes the kubeconfigs of the routers and the attachers.
func (s *site) grantRights(t *testing.T, admin *rest.Config) {
	text, err := os.ReadFile(manifests)
	rig.Must(t, err)
	isWanted := regexp.MustCompile(`(?m)^kind: (ServiceAccount|(Cluster)?Role(Binding)?|CSIDriver)$`).MatchString
	objects := slices.DeleteFunc(strings.Split(string(text), "\n---\n"), func(o string) bool { return !isWanted(o) })
	s.apply(t, append([]string{"{apiVersion: v1, kind: Namespace, metadata: {name: tarn}}"}, objects...)...)
	token, err := s.Try(t, "", "create", "token", "--namespace=tarn", "tarn-controller", "--duration=2h")
	rig.Must(t, err)
	s.Write(t, "attacher", controlplane.Kubeconfig(s.Server, "apiserver.crt", strings.TrimSpace(token), "tarn"))

	server, err := url.Parse(s.Server)
	rig.Must(t, err)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { s.count(r.In); r.SetURL(server) }, ErrorLog: log.New(io.Discard, "", 0)}
	proxy.Transport, err = rest.TransportFor(rest.AnonymousClientConfig(admin))
	rig.Must(t, err)
	counter := httptest.NewTLSServer(proxy)
	t.Cleanup(counter.Close)
	s.Write(t, "counter.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: counter.Certificate().Raw})))
	s.Write(t, "router", controlplane.Kubeconfig(counter.URL, "counter.crt", strings.TrimSpace(token), "tarn"))
}

var resourceOf = regexp.MustCompile(`/v1/(?:namespaces/[^/]+/)?([a-z]+)`)

func (s *site) count(r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests[r.Method+" "+resourceOf.FindStringSubmatch(r.URL.Path)[1]]++
}

// takeRequests returns the counts since its last call.
func (s *site) takeRequests() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := s.requests
	s.requests = map[string]int{}
	return counts
}

func (s *site) startHost(t *testing.T) {
	s.machines, s.host = fakesite.New(t), rig.New(t, rig.Only(volume.NFS))
	machine, restores := s.machines.NewHost("storage-1", "tank"), detached.New(t.Context())
	t.Cleanup(restores.Wait)
	csi.Register(machine.Calls.Server, &csi.Identity{}, &csi.Controller{Volumes: s.host.Service}, nil)
	router.HandleNodeAccess(machine.Calls, func(ctx context.Context, volumeID, node string) (report.NodeAccess, error) {
		if isSilent, exists := s.silences.Load(node); exists && isSilent.(func() bool)() {
			return report.NodeAccess{}, errors.New("the test holds this step")
		}
		return s.host.Publisher().NodeAccess(ctx, volumeID, node)
	})
	machine.Calls.HandleCommands(t.Context(), api.Host{
		Volumes: s.host.Service, Backups: backup.New(backup.Config{Now: time.Now}), Restores: restores,
		Summarize: func([]string) status.Summary { return status.Summary{} }, MayReadSecrets: func(context.Context) bool { return true },
	}.ForRouters())
	machine.Start(directory.Online)
}

// isPublished reads the host's own record. Each claim has the name of its volume.
func (s *site) isPublished(claim, node string) bool {
	access, err := s.host.Publisher().NodeAccess(context.Background(), "tank/"+claim, node)
	return err != nil || access.IsPublished
}

// startRouters replaces those that run, and waits until one of the new ones leads.
func (s *site) startRouters(t *testing.T) {
	for _, r := range s.routers {
		r.kill()
	}
	s.routers = nil
	for range 2 {
		dir, err := os.MkdirTemp(s.Dir, "")
		rig.Must(t, err)
		s.machines.Config.StateDir = dir
		r := routerPod{config: s.Write(t, filepath.Base(dir)+".yaml", s.machines.RouterSettings()+fmt.Sprintf("kubeconfig: %q\nendpoint: unix://%s/csi.sock\n", s.Path("router"), dir))}
		r.router = s.Run(t, []string{"MOVE_PODS_AFTER=30s"}, tarn, "serve", "--config", r.config)
		// The flags are those of the chart. Both attachers would have this machine's name.
		r.attacher = s.Run(t, nil, "unshare", "--user", "--map-root-user", "--uts", "bash", "-ec", `hostname "$0"; exec "$@"`, "pod-"+filepath.Base(dir),
			controlplane.Program("csi-attacher"), "--kubeconfig="+s.Path("attacher"), "--csi-address="+dir+"/csi.sock",
			"--timeout=150s", "--retry-interval-max=1m", "--worker-threads=64", "--leader-election", "--leader-election-namespace=tarn")
		s.routers = append(s.routers, r)
		if len(s.routers) == 1 { // the first pod wins both elections
			for log, line := range map[string]string{r.router.Log: "now moves the pods", r.attacher.Log: "Starting CSI attacher"} {
				poll.Until(t, line, func() bool { text, _ := os.ReadFile(log); return strings.Contains(string(text), line) })
			}
		}
	}
}

// command runs tarn in the last router's pod. The status fails if it has only a part of its data.
func (s *site) command(t *testing.T, args ...string) string {
	out, err := controlplane.Output(t, nil, "", tarn, append(args, "--config", s.routers[len(s.routers)-1].config)...)
	return fmt.Sprint(out, err)
}
