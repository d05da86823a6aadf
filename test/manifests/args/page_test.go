package args

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

// variant is one way to install Tarn.
type variant struct {
	name      string
	objects   []render.Object
	hasRouter bool
}

func variants(t *testing.T) (list []variant) {
	add := func(name string, objects []render.Object, err error) {
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		hasRouter := slices.ContainsFunc(objects, func(o render.Object) bool { return o.Text("kind") == "Deployment" })
		list = append(list, variant{name, objects, hasRouter})
	}
	for _, overlay := range render.Overlays {
		add(overlay, objectsOf(t, overlay), nil)
		for _, component := range render.For(overlay) {
			add(overlay+" with "+component, objectsOf(t, overlay, component), nil)
		}
	}
	add("install", objectsOf(t, oneFile), nil)

	const features = "metrics: {enabled: true}\nchap: {secretsNamespace: tarn-chap}\nprotocols: [nfs, iscsi, nvme]\n"
	const capacity = "csiDriver: {storageCapacity: true}\n"
	const ofPod = capacity + "kmsProvider: {enabled: true}\nbackup: {resticImage: 'restic/restic:1', targets: [{name: far, repository: /backups, secret: secret}]}\n"
	for layout, more := range map[string]string{
		"": ofPod, twoHosts: ofPod, oneHost + "router: {hostNetwork: true}\n": ofPod, oneHost: capacity, outside: capacity,
	} {
		for text, kubernetes := range map[string]string{layout: render.Newest, layout + features + more: "v1.29.0"} {
			values, err := render.ParseValues(withPool(text) + "nodeNetworks: [0.0.0.0/0, '::/0']\n")
			if err != nil {
				t.Fatal(err)
			}
			objects, err := render.Template("tarn", values, kubernetes)
			add("the chart with "+text, objects, err)
		}
	}
	values, err := render.Values("split-iscsi")
	if err != nil {
		t.Fatal(err)
	}
	values["metrics"] = map[string]any{"enabled": true}
	objects, err := render.Template("tarn", values, render.Newest)
	add("the chart as a second driver", objects, err)
	return list
}

// facts maps each statement about the product to a variant in which it holds.
type facts map[string]string

// compare requires that the page and the product have the same facts.
func (found facts) compare(t *testing.T, documented []string) {
	t.Helper()
	for _, fact := range slices.Sorted(maps.Keys(found)) {
		if !slices.Contains(documented, fact) {
			t.Errorf("the page lacks %q, as in %s", fact, found[fact])
		}
	}
	for _, fact := range documented {
		if found[fact] == "" {
			t.Errorf("no installation has %q", fact)
		}
	}
}

var (
	kindNames    = map[string]string{"StatefulSet": "controller", "Deployment": "router", "DaemonSet": "node"}
	driverSuffix = regexp.MustCompile(`-(nfs|iscsi)$`)
	codeSpan     = regexp.MustCompile("`([^`]+)`")
	portNumbers  = regexp.MustCompile(`(\d{3,5})(?: to (\d+))?`)
)

func unsuffixed(name any) string { return driverSuffix.ReplaceAllString(fmt.Sprint(name), "") }

// code returns the first code span of a cell.
func code(cell string) string { return strings.Trim(codeSpan.FindString(cell), "`") }

// parties returns the words of a cell such as "Controller, router".
func parties(cell string) []string {
	return strings.Fields(strings.ToLower(strings.ReplaceAll(cell, ",", " ")))
}

func isSidecar(container map[string]any) bool {
	return container["name"] != "tarn" && container["name"] != "kms"
}

func TestTheSecurityPageDescribesAllManifests(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(render.Root(), "docs/security.md"))
	if err != nil {
		t.Fatal(err)
	}
	all := variants(t)
	for title, test := range map[string]func(*testing.T, []map[string]string, []variant){
		"Role": compareRoles, "Secret": compareSecrets, "Port": comparePorts, "Socket": compareSockets,
	} {
		t.Run(title, func(t *testing.T) { test(t, markdown.Table(string(page), title), all) })
	}
}

// permission is one verb on one resource for one account.
type permission struct{ role, scope, account, verb, resource string }

func (v variant) permissions(t *testing.T) (list []permission) {
	for _, binding := range v.objects {
		i := slices.IndexFunc(v.objects, func(o render.Object) bool {
			return o.Text("kind") == binding.Text("roleRef", "kind") && o.Text("metadata", "name") == binding.Text("roleRef", "name")
		})
		if i < 0 && binding["roleRef"] != nil {
			t.Fatalf("%s: %s binds a role of the cluster", v.name, binding)
		}
		scope := map[string]string{"": "Cluster", "tarn": "Namespace", "tarn-chap": "`chap.secretsNamespace`"}[binding.Text("metadata", "namespace")]
		for _, subject := range items(binding, "subjects") {
			for _, rule := range items(v.objects[i], "rules") {
				for _, resource := range resourcesOf(rule) {
					for _, verb := range rule["verbs"].([]any) {
						account := strings.TrimPrefix(unsuffixed(subject["name"]), "tarn-")
						list = append(list, permission{unsuffixed(binding.Text("roleRef", "name")), scope, account, verb.(string), resource})
					}
				}
			}
		}
	}
	return list
}

func resourcesOf(rule map[string]any) (list []string) {
	for _, resource := range rule["resources"].([]any) {
		names, _ := rule["resourceNames"].([]any)
		if len(names) == 0 {
			list = append(list, resource.(string))
		}
		for _, name := range names {
			list = append(list, fmt.Sprint(resource, ":", unsuffixed(name)))
		}
	}
	return list
}

// descriptions returns the cells of the column Account that include an account in this variant.
func (v variant) descriptions(account string) (list []string) {
	isController, isRouter := account == "controller", account == "router"
	for text, applies := range map[string]bool{
		"Sidecars": isRouter || account == "sidecars" || isController && !v.hasRouter, "Separate sidecars": account == "sidecars",
		"Sidecars of `csi-0.2`": isController && strings.HasPrefix(v.name, "csi-0.2"),
		"Controller":            isController, "Controller without a router": isController && !v.hasRouter,
		"Router": isRouter,
	} {
		if applies {
			list = append(list, text)
		}
	}
	return list
}

func compareRoles(t *testing.T, rows []map[string]string, all []variant) {
	var documented []string
	for _, row := range rows {
		for verb := range strings.FieldsSeq(code(row["Verbs"])) {
			for resource := range strings.FieldsSeq(code(row["Resources"])) {
				documented = append(documented, fmt.Sprint(permission{code(row["Role"]), row["Scope"], row["Account"], verb, resource}))
			}
		}
	}
	found := facts{}
	for _, v := range all {
		for _, p := range v.permissions(t) {
			fact := fmt.Sprint(p)
			for _, p.account = range v.descriptions(p.account) {
				if slices.Contains(documented, fmt.Sprint(p)) {
					fact = fmt.Sprint(p)
				}
			}
			found[fact] = v.name
		}
	}
	found.compare(t, documented)
}

func compareSecrets(t *testing.T, rows []map[string]string, all []variant) {
	var documented []string
	for _, row := range rows {
		name := code(row["Secret"])
		documented = append(documented, name)
		for _, party := range parties(row["Mounted by"]) {
			documented = append(documented, party+" mounts "+name)
		}
		for _, party := range parties(row["Read through the API by"]) {
			documented = append(documented, party+" reads "+name)
		}
	}
	found := facts{}
	for _, v := range all {
		for _, o := range v.objects {
			if o.Text("kind") == "Secret" {
				found[unsuffixed(o.Text("metadata", "name"))] = v.name
			}
		}
		for _, p := range v.permissions(t) {
			if name, isSecret := strings.CutPrefix(p.resource, "secrets:"); isSecret {
				found[name], found[p.account+" reads "+name] = v.name, v.name
			}
		}
		for _, p := range podsOf(t, v.objects) {
			if text := fmt.Sprint(p.spec); strings.Contains(text, "secretKeyRef") || strings.Contains(text, "secretRef") {
				t.Errorf("%s: the %s uses a Secret without a volume of its own", v.name, p.kind)
			}
			for _, c := range slices.Concat(items(p.spec, "initContainers"), items(p.spec, "containers")) {
				for _, mount := range items(c, "volumeMounts") {
					party := map[bool]string{false: kindNames[p.kind], true: "a sidecar"}[isSidecar(c)]
					for _, name := range secretsIn(named(t, items(p.spec, "volumes"), mount["name"].(string))) {
						found[name], found[party+" mounts "+name] = v.name, v.name
					}
				}
			}
		}
	}
	found.compare(t, documented)
}

// secretsIn returns the names of the Secrets that a pod's volume shows.
func secretsIn(volume map[string]any) (names []string) {
	if name := render.Object(volume).Text("secret", "secretName"); name != "" {
		names = append(names, unsuffixed(name))
	}
	projected, _ := volume["projected"].(map[string]any)
	for _, source := range items(projected, "sources") {
		if name := render.Object(source).Text("secret", "name"); name != "" {
			names = append(names, unsuffixed(name))
		}
	}
	return names
}

// portsOfOtherPrograms maps the ports that no manifest configures to a source file that uses them.
var portsOfOtherPrograms = map[string]string{
	"2049": "pkg/volume/portal.go", "5403": "pkg/cli/hasetup/host.go", "5405": "pkg/cli/hasetup/start.go", "7790": "pkg/cli/hasetup/render.go",
}

var portInManifest = regexp.MustCompile(`(?:[pP]ort[:=]|-endpoint=[\d.]*:|-address=[\d.]*:)(\d+)`)

func comparePorts(t *testing.T, rows []map[string]string, all []variant) {
	var documented []string
	for _, row := range rows {
		for _, match := range portNumbers.FindAllStringSubmatch(row["Port"], -1) {
			first, _ := strconv.Atoi(match[1])
			last, _ := strconv.Atoi(match[2]) // 0 for a single port
			for port := first; port <= max(first, last); port++ {
				documented = append(documented, strconv.Itoa(port))
			}
		}
	}
	found := facts{}
	for port, file := range portsOfOtherPrograms {
		if text, err := os.ReadFile(filepath.Join(render.Root(), file)); err == nil && strings.Contains(string(text), port) {
			found[port] = file
		}
	}
	for _, v := range all {
		for _, o := range v.objects {
			for _, match := range portInManifest.FindAllStringSubmatch(fmt.Sprint(o["spec"]), -1) {
				found[match[1]] = v.name
			}
		}
		for _, p := range podsOf(t, v.objects) {
			for _, port := range portsOf(load(t, p)) {
				found[fmt.Sprint(port)] = v.name
			}
		}
	}
	delete(found, "0")
	delete(found, "")
	found.compare(t, documented)
}

// portsOf returns the ports of a daemon. A disabled one is 0 or "".
func portsOf(c config.Config) []any {
	portOf := func(address string) string { return address[strings.LastIndex(address, ":")+1:] }
	ports := []any{portOf(c.HTTPAddress), portOf(c.Directory.Address), c.KeyService.Port, c.Routing.Port}
	if c.Replicates() {
		ports = append(ports, c.Replication.Port)
	}
	if c.HasNode() {
		ports = append(ports, c.Directory.RedirectPort)
	}
	for _, p := range c.Pools {
		for _, port := range p.Ports() {
			ports = append(ports, port)
		}
	}
	return ports
}

// place returns a container's path in a form that is the same for all containers on one node.
func place(t *testing.T, p pod, container map[string]any, file string) string {
	for _, mount := range items(container, "volumeMounts") {
		if rest, ok := strings.CutPrefix(file+"/", path.Clean(mount["mountPath"].(string))+"/"); ok {
			volume := render.Object(named(t, items(p.spec, "volumes"), mount["name"].(string)))
			if dir := volume.Text("hostPath", "path"); dir != "" {
				return path.Join(dir, rest)
			}
			return path.Join(p.kind, volume.Text("name"), rest)
		}
	}
	t.Fatalf("%s of the %s is in no volume", file, p.kind)
	return ""
}

// socketsOf returns the place of each socket's directory, by the socket's name on the page.
func socketsOf(t *testing.T, p pod) map[string]string {
	c, containers := load(t, p), items(p.spec, "containers")
	ofDaemon := func(dir string) string { return place(t, p, named(t, containers, "tarn"), path.Join(c.HostRoot, dir)) }
	sockets := map[string]string{"csi.sock": ofDaemon(path.Dir(strings.TrimPrefix(c.Endpoint, "unix://"))), "config-*.sock": ofDaemon(c.RunDir)}
	if c.HasPools() {
		sockets["admin-*.sock"] = ofDaemon(lock.HostDir)
	}
	if c.CASecret != "" {
		sockets["holder-*.sock"] = ofDaemon(c.StateDir)
	}
	for _, container := range containers {
		switch container["name"] {
		case "kms":
			sockets["kms.sock"] = place(t, p, container, path.Dir(strings.TrimPrefix(flag(t, container, "endpoint"), "unix://")))
		case "node-driver-registrar":
			sockets["*-reg.sock"] = place(t, p, container, "/registration")
		}
	}
	return sockets
}

func compareSockets(t *testing.T, rows []map[string]string, all []variant) {
	var documented []string
	for _, row := range rows {
		documented = append(documented, code(row["Socket"]))
		for _, party := range parties(row["Mounted by the sidecars of"]) {
			documented = append(documented, "a sidecar of the "+party+" mounts "+code(row["Socket"]))
		}
	}
	found := facts{}
	for _, v := range all {
		pods := podsOf(t, v.objects)
		mounted := map[string]string{} // the kind of pod, by place
		for _, p := range pods {
			for _, c := range slices.DeleteFunc(slices.Concat(items(p.spec, "initContainers"), items(p.spec, "containers")), func(c map[string]any) bool { return !isSidecar(c) }) {
				for _, mount := range items(c, "volumeMounts") {
					mounted[place(t, p, c, mount["mountPath"].(string))] = kindNames[p.kind]
				}
			}
		}
		for _, p := range pods {
			for socket, dir := range socketsOf(t, p) {
				found[socket] = v.name
				for mount, party := range mounted {
					if strings.HasPrefix(dir+"/", strings.TrimSuffix(mount, "/")+"/") {
						found["a sidecar of the "+party+" mounts "+socket] = v.name
					}
				}
			}
		}
	}
	found.compare(t, documented)
}

// A joining host copies the endpoint, and starts tarn-kms.service.
func TestTheKMSProviderOfAListedHostHasTheEndpointOfTheUnit(t *testing.T) {
	c := load(t, podOfKind(t, validChart(t, listed(innerHost)+"kmsProvider: {enabled: true}"), "StatefulSet"))
	unit, err := os.ReadFile(filepath.Join(render.Root(), "deploy/systemd/tarn-kms.service"))
	if err != nil || !strings.Contains(string(unit), "--endpoint="+c.KMS[0].Endpoint+" ") {
		t.Errorf("the pod has %v: %v", c.KMS, err)
	}
}
