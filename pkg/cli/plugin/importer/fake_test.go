package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

const (
	uuid     = "00000000-0000-0000-0000-000000000001"
	oldKey   = "persistentvolumes/pvc-" + uuid
	newKey   = "persistentvolumes/tarn-" + uuid
	claimKey = "persistentvolumeclaims/data"
	zvKey    = "zfsvolumes.zfs.openebs.io/pvc-" + uuid
	ownerKey = "StatefulSet.v1.apps/db"
)

// world models the API server with its controllers, zfs-localpv and a storage host. It fails the test as soon as one of
// them would destroy the data, or give the claim an empty volume.
type world struct {
	t       *testing.T
	objects map[string]kubectl.Fields
	version int
	// isMoved and hasSnapshot describe the dataset.
	isMoved, hasSnapshot bool
	// wasReturned is true once an undo has ended.
	wasReturned bool
	// beforeChange runs before each call that changes something. Its error stands for a killed command.
	beforeChange func() error
	// recreated is the manifest of a claim that a GitOps tool applies whenever the claim is missing.
	recreated string
	refusal   string
	// changeAnswer can alter the answers of the host.
	changeAnswer func(*importing.Answer)
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, objects: map[string]kubectl.Fields{}}
	w.put(ownerKey, `metadata: {uid: db}`)
	w.put("storageclasses/new", `{provisioner: tarn, mountOptions: [noatime], parameters: {csi.storage.k8s.io/node-stage-secret-name: "${pvc.name}"}}`)
	w.put(zvKey, `{metadata: {finalizers: [zfs]}, spec: {poolName: tank, ownerNodeID: a, volumeType: DATASET, capacity: "1073741824"}}`)
	w.put(oldKey, `spec: {storageClassName: old, persistentVolumeReclaimPolicy: Delete, capacity: {storage: 1Gi}, claimRef: {namespace: shop, name: data},
	  csi: {driver: zfs, volumeHandle: pvc-`+uuid+`, volumeAttributes: {openebs.io/poolname: tank}}}`)
	w.put(claimKey, `{metadata: {namespace: shop, labels: {app: db}, annotations: {note: kept, volume.kubernetes.io/selected-node: a},
	  ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: db, uid: db}]},
	  spec: {storageClassName: old, accessModes: [ReadWriteOnce], dataSource: {name: seed}, resources: {requests: {storage: 1Gi}}}}`)
	return w
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// merge applies a JSON merge patch (RFC 7386).
func merge(into, patch kubectl.Fields) kubectl.Fields {
	result := kubectl.Fields{}
	maps.Copy(result, into)
	for key, value := range patch {
		result[key] = value
		if nested, ok := value.(kubectl.Fields); ok {
			old, _ := into[key].(kubectl.Fields)
			result[key] = merge(old, nested)
		} else if value == nil {
			delete(result, key)
		}
	}
	return result
}

func parse(text string) (object kubectl.Fields) {
	must(0, yaml.Unmarshal([]byte(strings.ReplaceAll(text, "\t", " ")), &object))
	return object
}

func field(value any, names string) string {
	for name := range strings.FieldsSeq(names) {
		parent, _ := value.(kubectl.Fields)
		if value = parent[name]; value == nil {
			return ""
		}
	}
	return fmt.Sprint(value)
}

func (w *world) get(key, names string) string { return field(w.objects[key], names) }

func (w *world) write(key, patch string) {
	w.version++
	old := w.objects[key]
	if old == nil {
		old = parse(fmt.Sprintf("metadata: {name: %s, uid: u%d}", path.Base(key), w.version))
	}
	if next := merge(old, parse(patch)); fmt.Sprint(next) != fmt.Sprint(w.objects[key]) {
		w.objects[key] = merge(next, parse(fmt.Sprintf("metadata: {resourceVersion: v%d}", w.version)))
	}
}

func (w *world) put(key, patch string) {
	w.write(key, patch)
	w.control()
}

// control does the work of the controllers.
func (w *world) control() {
	if w.objects[claimKey] == nil && w.recreated != "" {
		w.write(claimKey, w.recreated)
	}
	if w.get(claimKey, "metadata ownerReferences") != "" && w.get(ownerKey, "metadata uid") != "db" {
		w.t.Fatal("the garbage collector deletes the claim")
	}
	for _, key := range []string{oldKey, newKey} {
		uid, own := w.get(claimKey, "metadata uid"), w.get(key, "spec claimRef uid")
		switch wanted := w.get(claimKey, "spec volumeName"); {
		case w.objects[key] == nil, own != "" && own == uid:
		case own != "" && w.get(key, "spec persistentVolumeReclaimPolicy") != retain:
			w.t.Fatalf("%s is released, and its driver deletes the data", key)
		case own != "":
			w.write(key, "status: {phase: Released}")
		case uid != "" && (wanted == "" || wanted == path.Base(key)):
			w.write(key, "{status: {phase: Bound}, spec: {claimRef: {uid: "+uid+"}}}")
			w.write(claimKey, "{status: {phase: Bound}, spec: {volumeName: "+path.Base(key)+"}}")
		default:
			w.write(key, "status: {phase: Available}")
		}
	}
	if w.objects[claimKey] != nil && w.get(claimKey, "spec volumeName") == "" {
		w.t.Fatal("the claim gets an empty volume")
	}
}

func serverError(reason string) error {
	return &kubectl.Error{Status: 1, Message: "Error from server (" + reason + ")"}
}

// Output implements kubectl.Caller.
func (w *world) Output(_ context.Context, stdin io.Reader, args ...string) ([]byte, error) {
	var words []string
	var body string
	for _, arg := range args {
		switch file, isPatch := strings.CutPrefix(arg, "--patch-file="); {
		case isPatch:
			body = string(must(os.ReadFile(file)))
		case strings.HasPrefix(arg, "--raw="):
			words = append(words, path.Base(path.Dir(arg)), path.Base(arg))
		case arg == "--filename=-":
			body = string(must(io.ReadAll(stdin)))
		case !strings.HasPrefix(arg, "--"):
			words = append(words, arg)
		}
	}
	key := path.Join(words[1:]...)
	switch {
	case words[0] == "get" && len(words) == 2:
		var items []any
		for _, name := range slices.Sorted(maps.Keys(w.objects)) {
			if path.Dir(name) == key {
				items = append(items, w.objects[name])
			}
		}
		return json.Marshal(kubectl.Fields{"items": items})
	case w.refusal != "" && strings.Contains(body, `"resources"`):
		return nil, serverError(w.refusal)
	case words[0] != "get" && !slices.Contains(args, "--dry-run=server"):
		if err := w.change(words[0], cmp.Or(key, claimKey), body); err != nil {
			return nil, err
		}
	}
	return json.Marshal(w.objects[key])
}

func (w *world) interfere() error {
	if w.beforeChange == nil {
		return nil
	}
	return w.beforeChange()
}

func (w *world) change(verb, key, body string) error {
	if err := w.interfere(); err != nil {
		return err
	}
	object := parse(body)
	if field(object, "kind") == "PersistentVolume" {
		key = newKey
	}
	switch version := field(object, "metadata resourceVersion") + field(object, "preconditions resourceVersion"); {
	case version != "" && version != w.get(key, "metadata resourceVersion"):
		return serverError("Conflict")
	case verb == "create" && w.objects[key] != nil:
		return serverError("AlreadyExists")
	case verb != "delete":
		removesJournal := strings.Contains(body, `"`+annotation+`":null`)
		w.wasReturned = w.wasReturned || key == oldKey && removesJournal
		w.write(key, body)
	case key == zvKey && w.get(key, "metadata finalizers") != "":
		w.t.Fatal("zfs-localpv destroys a dataset")
	default:
		delete(w.objects, key)
	}
	w.control()
	return nil
}

func (w *world) host(_ context.Context, r importing.Request) (importing.Answer, error) {
	answer := importing.Answer{Dataset: "tank/data", GUID: "7", Handle: "tank/" + r.Source.VolumeName()}
	if !w.isMoved {
		answer.Dataset = "tank/" + r.Source.Name
	}
	if w.changeAnswer != nil {
		w.changeAnswer(&answer)
	}
	if slices.Contains([]importing.Step{importing.Locate, importing.CheckImport, importing.CheckUndo}, r.Step) {
		return answer, nil
	}
	if err := w.interfere(); err != nil {
		return answer, err
	}
	if r.GUID != "7" || r.Step == importing.Move && !w.hasSnapshot {
		return answer, errors.New("refused")
	}
	w.hasSnapshot = r.Step == importing.Prepare || r.Step == importing.Move
	w.isMoved = r.Step == importing.Move || w.isMoved && r.Step != importing.Return
	return answer, nil
}

// run returns the output of a command, followed by its error.
func (w *world) run(action Action, options ...func(*Importer)) string {
	var out strings.Builder
	im := Importer{Kube: w, Host: w.host, Driver: "tarn", Out: &out, Action: action, Class: "new"}
	for _, option := range options {
		option(&im)
	}
	err := im.Run(w.t.Context(), Selection{Namespace: "shop"})
	return fmt.Sprint(out.String(), err)
}

// runUntil calls event before the command's change with the given number, and reports whether it came to that.
func (w *world) runUntil(action Action, number int, event func() error) (wasReached bool) {
	w.beforeChange = func() error {
		if number--; number >= 0 {
			return nil
		}
		wasReached, w.beforeChange = true, nil
		return event()
	}
	w.run(action)
	w.beforeChange = nil
	return wasReached
}
