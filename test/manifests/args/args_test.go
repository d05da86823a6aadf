// Package args checks the flags and configuration in the manifests with the driver's own
// parser.
package args

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

// pod is the pod template of a workload, with its ConfigMaps.
type pod struct {
	kind   string
	spec   map[string]any
	driver string // the expected driver name
	files  map[string]map[string]any
	links  []any // the variables that the kubelet sets for Services
}

// serviceAddress stands for the cluster IP of every Service.
const serviceAddress = "10.96.0.7"

func pods(t *testing.T, overlay string, components ...string) []pod {
	t.Helper()
	return podsOf(t, objectsOf(t, overlay, components...))
}

func podsOf(t *testing.T, objects []render.Object) (list []pod) {
	t.Helper()
	files := map[string]map[string]any{}
	var links []any
	for _, o := range objects {
		if o.Text("kind") == "Service" {
			name := strings.ToUpper(strings.ReplaceAll(o.Text("metadata", "name"), "-", "_"))
			links = append(links, map[string]any{"name": name + "_SERVICE_HOST", "value": serviceAddress})
		}
		if o.Text("kind") == "ConfigMap" {
			files[o.Text("metadata", "name")], _ = o["data"].(map[string]any)
		}
	}
	for _, o := range objects {
		if slices.Contains([]string{"StatefulSet", "DaemonSet", "Deployment"}, o.Text("kind")) {
			_, suffix, _ := strings.Cut(strings.TrimPrefix(o.Text("metadata", "name"), "tarn-"), "-")
			if suffix != "" {
				suffix = "-" + suffix
			}
			spec := o["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)
			list = append(list, pod{kind: o.Text("kind"), spec: spec, driver: config.DefaultDriverName + suffix, files: files, links: links})
		}
	}
	if len(list) == 0 {
		t.Fatal("it has no pods")
	}
	return list
}

func items(m map[string]any, key string) (list []map[string]any) {
	all, _ := m[key].([]any)
	for _, i := range all {
		list = append(list, i.(map[string]any))
	}
	return list
}

func named(t *testing.T, list []map[string]any, name string) map[string]any {
	t.Helper()
	for _, i := range list {
		if i["name"] == name {
			return i
		}
	}
	t.Fatalf("there is no %s", name)
	return nil
}

var reference = regexp.MustCompile(`\$\(([A-Z_]+)\)`)

// arguments returns a container's arguments with $(NAME) expanded as the kubelet does. Tarn's
// variables are returned as the flags that they stand for.
func arguments(t *testing.T, c map[string]any) (list []string) {
	t.Helper()
	values := map[string]string{}
	expand := func(s string) string {
		return reference.ReplaceAllStringFunc(s, func(r string) string {
			v, ok := values[reference.FindStringSubmatch(r)[1]]
			if !ok {
				t.Errorf("%s stands for nothing in %q", r, s)
			}
			return v
		})
	}
	for _, e := range items(c, "env") {
		value, isText := e["value"].(string)
		if !isText {
			value = "worker-1" // the name of the node
		}
		values[e["name"].(string)] = expand(value)
	}
	for _, a := range c["args"].([]any) {
		list = append(list, expand(a.(string)))
	}
	for name, value := range values {
		if flag, ok := strings.CutPrefix(name, "TARN_"); ok {
			list = slices.Insert(list, 1, "--"+strings.ToLower(strings.ReplaceAll(flag, "_", "-"))+"="+value)
		}
	}
	return list
}

// load returns the configuration that tarn would have in the pod.
func load(t *testing.T, p pod) config.Config {
	t.Helper()
	return parse(t, given(t, p))
}

// given returns tarn's flags in the pod, with mounted files replaced by local copies.
func given(t *testing.T, p pod) []string {
	t.Helper()
	tarn := named(t, items(p.spec, "containers"), "tarn")
	env, _ := tarn["env"].([]any)
	args := arguments(t, map[string]any{"args": tarn["args"], "env": slices.Concat(p.links, env)})
	if args[0] != "serve" {
		t.Errorf("it starts tarn %s", args[0])
	}
	dir := t.TempDir()
	for _, m := range items(tarn, "volumeMounts") {
		volume := named(t, items(p.spec, "volumes"), m["name"].(string))
		source, ok := volume["configMap"].(map[string]any)
		if !ok {
			continue
		}
		content, ok := p.files[source["name"].(string)]
		if !ok {
			t.Errorf("there is no ConfigMap %s", source["name"])
		}
		for name, text := range content {
			path := filepath.Join(dir, m["mountPath"].(string), name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text.(string)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, a := range args {
		args[i] = strings.Replace(a, "--config=", "--config="+dir, 1)
	}
	return args[1:]
}

// parse returns the configuration for the given `tarn serve` flags.
func parse(t *testing.T, args []string) config.Config {
	t.Helper()
	set := pflag.NewFlagSet("tarn", pflag.ContinueOnError)
	flags := config.Bind(set)
	if err := set.Parse(args); err != nil {
		t.Fatal(err)
	}
	if set.NArg() > 0 {
		t.Errorf("%q are no flags", set.Args())
	}
	c, err := flags.Load()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// hostPath maps a container path to a host path, or returns "".
func hostPath(t *testing.T, p pod, container, path string) string {
	t.Helper()
	for _, m := range items(named(t, items(p.spec, "containers"), container), "volumeMounts") {
		if rest, ok := strings.CutPrefix(path, m["mountPath"].(string)+"/"); ok {
			if h, ok := named(t, items(p.spec, "volumes"), m["name"].(string))["hostPath"].(map[string]any); ok {
				return filepath.Join(h["path"].(string), rest)
			}
		}
	}
	return ""
}

// every runs a test for each pod of each overlay, alone and with each applicable component.
func every(t *testing.T, test func(*testing.T, pod)) {
	for _, overlay := range render.Overlays {
		for _, component := range append([]string{""}, render.For(overlay)...) {
			var with []string
			if component != "" {
				with = []string{component}
			}
			for i, p := range pods(t, overlay, with...) {
				t.Run(fmt.Sprintf("%s/%s/%s-%d", overlay, component, p.kind, i), func(t *testing.T) { test(t, p) })
			}
		}
	}
}

func TestTarnTakesWhatThePodsGiveIt(t *testing.T) {
	every(t, func(t *testing.T, p pod) {
		c := load(t, p)
		mode := map[string]string{"StatefulSet": config.Controller, "DaemonSet": config.Node}[p.kind]
		if c.Mode != mode || c.DriverName != p.driver {
			t.Errorf("it is %s of %s", c.Mode, c.DriverName)
		}
		// The configuration file must name the driver too, for commands that get only these flags.
		asked := slices.DeleteFunc(given(t, p), func(a string) bool {
			name, _, _ := strings.Cut(a, "=")
			return !slices.Contains([]string{"--config", "--mode", "--host-root"}, name)
		})
		if name := parse(t, asked).DriverName; name != p.driver {
			t.Errorf("its file is of %s", name)
		}
		// Tarn must chroot to the host's root, and its mounts must propagate to the host.
		host := named(t, items(named(t, items(p.spec, "containers"), "tarn"), "volumeMounts"), "host")
		if c.HostRoot != host["mountPath"] || host["mountPropagation"] != "Bidirectional" || hostPath(t, p, "tarn", c.HostRoot+"/x") != "/x" {
			t.Errorf("the host's root is %q, mounted %v", c.HostRoot, host)
		}
		// Files that are read before the chroot need container paths.
		key := c.NodeKeyFile
		if mode == config.Controller {
			key = c.MasterKeyFile
		}
		inside := slices.ContainsFunc(items(named(t, items(p.spec, "containers"), "tarn"), "volumeMounts"), func(m map[string]any) bool {
			return strings.HasPrefix(key, m["mountPath"].(string)+"/")
		})
		if !inside {
			t.Errorf("nothing is mounted where the key %s is looked for", key)
		}
	})
}

// Every sidecar connects to tarn's socket, and the registrar passes that socket to the
// kubelet.
func TestSidecarsFindTheSocket(t *testing.T) {
	every(t, func(t *testing.T, p pod) {
		c := load(t, p)
		socket, err := config.SocketPath(c.Endpoint)
		if err != nil {
			t.Fatal(err)
		}
		if p.kind == "DaemonSet" && socket != "/var/lib/kubelet/plugins/"+c.DriverName+"/csi.sock" {
			t.Errorf("a kubelet does not look at %s", socket)
		}
		for _, side := range items(p.spec, "containers") {
			if side["name"] == "tarn" || side["name"] == "kms" {
				continue
			}
			address := flag(t, side, "csi-address")
			if at := hostPath(t, p, side["name"].(string), address); at != socket {
				t.Errorf("%s connects to %s, which is %s and not %s", side["name"], address, at, socket)
			}
			if side["name"] == "node-driver-registrar" && flag(t, side, "kubelet-registration-path") != socket {
				t.Errorf("the kubelet gets the socket %s, not %s", flag(t, side, "kubelet-registration-path"), socket)
			}
		}
	})
}

// flag returns the value of a sidecar's flag, or "".
func flag(t *testing.T, c map[string]any, name string) string {
	t.Helper()
	for _, a := range arguments(t, c) {
		if v, ok := strings.CutPrefix(a, "--"+name+"="); ok {
			return v
		}
	}
	return ""
}

// Each probe targets a sidecar of its own pod on loopback, and no two pods share a port.
func TestProbesAndPorts(t *testing.T) {
	for _, overlay := range render.Overlays {
		taken := map[string]string{}
		for _, p := range pods(t, overlay) {
			listens := map[string]bool{}
			for _, c := range items(p.spec, "containers") {
				at := flag(t, c, "http-endpoint")
				if at == "" {
					continue
				}
				listens[at] = true
				// Other host-network drivers use 9808, the default port of livenessprobe.
				if !strings.HasPrefix(at, "127.0.0.1:") || strings.HasSuffix(at, ":9808") {
					t.Errorf("%s: %s listens at %s", overlay, c["name"], at)
				}
				if other, twice := taken[at]; twice {
					t.Errorf("%s: %s of %s and %s listen at %s", overlay, c["name"], p.kind, other, at)
				}
				taken[at] = fmt.Sprintf("%s of %s", c["name"], p.kind)
			}
			asked := map[string]bool{}
			for _, c := range items(p.spec, "containers") {
				for _, probe := range []string{"readinessProbe", "livenessProbe", "startupProbe"} {
					if m, ok := c[probe].(map[string]any); ok {
						get := m["httpGet"].(map[string]any)
						at := fmt.Sprintf("%v:%v", get["host"], get["port"])
						asked[at] = true
						if !listens[at] {
							t.Errorf("%s: %s of %s asks %s, where nobody listens", overlay, probe, c["name"], at)
						}
					}
				}
			}
			for at := range listens {
				if !asked[at] {
					t.Errorf("%s: nobody asks %s", overlay, at)
				}
			}
		}
	}
}

// Every pod has the host access that docs/security.md describes.
func TestPodsAreOfTheHost(t *testing.T) {
	every(t, func(t *testing.T, p pod) {
		for _, field := range []string{"hostNetwork", "hostPID", "hostIPC"} {
			if p.spec[field] != true {
				t.Errorf("%s is %v", field, p.spec[field])
			}
		}
		// Shutdown takes up to 30 s for calls and 30 s for background operations.
		if grace, _ := p.spec["terminationGracePeriodSeconds"].(float64); grace <= 60 {
			t.Errorf("it is killed after %v s", grace)
		}
		for _, c := range items(p.spec, "containers") {
			context, _ := c["securityContext"].(map[string]any)
			if privileged := context["privileged"] == true; privileged != (c["name"] == "tarn") {
				t.Errorf("%s: privileged is %t", c["name"], privileged)
			}
		}
	})
}

// fit reports whether a node's configuration matches a storage host's. If only the storage
// host has a topology, csi-provisioner finds no node for a volume.
func fit(host, node config.Config) bool {
	return node.Instance == host.Instance && node.IQNPrefix == host.IQNPrefix && node.DriverName == host.DriverName && slices.Equal(node.Protocols, host.Protocols) &&
		slices.Equal(node.PortalHints, host.Pools[0].Addresses) && (len(node.Topology) > 0) == (len(host.Topology) > 0)
}

func TestTheApplianceIsOfOneInstance(t *testing.T) {
	sample := func(name string) config.Config {
		return parse(t, []string{"--config=" + filepath.Join(render.Root(), "deploy/samples", name)})
	}
	if host, node := sample("appliance.yaml"), sample("node.yaml"); !fit(host, node) {
		t.Errorf("the node is %+v, the storage host is %+v", node, host)
	}
}

// The controller and nodes of each driver have matching configurations.
func TestPodsOfOneDriverFitTogether(t *testing.T) {
	for _, overlay := range render.Overlays {
		controllers, nodes := map[string]config.Config{}, map[string]config.Config{}
		for _, p := range pods(t, overlay) {
			c := load(t, p)
			if c.Mode == config.Controller {
				controllers[c.DriverName] = c
			} else {
				nodes[c.DriverName] = c
			}
		}
		for name, c := range controllers {
			n := nodes[name]
			if !fit(c, n) || n.StateDir != c.StateDir || n.RunDir != c.RunDir {
				t.Errorf("%s: the node is %+v, the controller %+v", overlay, n, c)
			}
			for other, o := range controllers {
				if other != name && (o.Instance == c.Instance || o.StateDir == c.StateDir || o.RunDir == c.RunDir || o.Endpoint == c.Endpoint || o.Pools[0].Parent == c.Pools[0].Parent) {
					t.Errorf("%s: %s and %s get in each other's way", overlay, name, other)
				}
			}
		}
	}
}

// The ephemeral component gives nodes the controller's socket, an existing pool and pod
// information. Without the component, these are unset.
func TestEphemeralVolumesAreMadeByTheController(t *testing.T) {
	for _, with := range [][]string{nil, {"ephemeral"}} {
		var controller, node config.Config
		for _, p := range pods(t, "combined", with...) {
			if c := load(t, p); c.Mode == config.Controller {
				controller = c
			} else {
				node = c
			}
		}
		if with == nil {
			if node.Ephemeral.Pool != "" {
				t.Errorf("it makes them in pool %s", node.Ephemeral.Pool)
			}
			continue
		}
		known := slices.ContainsFunc(controller.Pools, func(p config.Pool) bool { return p.Name == node.Ephemeral.Pool })
		if !known || node.ControllerEndpoint != controller.Endpoint || node.HostRoot != controller.HostRoot || node.Ephemeral.MaxBytes < node.Ephemeral.DefaultBytes {
			t.Errorf("the node asks %s for %+v, the controller is %+v", node.ControllerEndpoint, node.Ephemeral, controller)
		}
	}
}
