// Package layout tests the rules for imports between Tarn's packages.
package layout

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	root   = "../.."
	module = "github.com/tarn-csi/tarn/"
)

// layers lists every package of the program, from top to bottom. A package may
// import only packages of later rows.
var layers = [][]string{
	{"cmd/kubectl-tarn", "cmd/tarn"},

	// The kubectl plugin, and its other end in a pod.
	{"pkg/plugin/cli"},
	{"pkg/plugin/answer", "pkg/plugin/describe", "pkg/plugin/discard", "pkg/plugin/followup", "pkg/plugin/importer", "pkg/plugin/survey"},
	{"pkg/plugin/apply", "pkg/plugin/install", "pkg/plugin/viewer", "pkg/plugin/workloads", "pkg/ui"},
	{"pkg/plugin/kubectl", "pkg/plugin/unpack", "pkg/remote", "pkg/ui/tunnel"},

	// Commands and the daemon.
	{"pkg/command/demo", "pkg/command/hasetup", "pkg/command/setup"},
	{"pkg/command/client", "pkg/command/keybundle", "pkg/daemon"},
	{"pkg/daemon/api", "pkg/daemon/assemble"},
	{"pkg/dispatch"},
	{"pkg/dispatch/hostapi", "pkg/dispatch/overview"},
	{"pkg/bugreport", "pkg/check", "pkg/command/hastatus"},

	// The membership of machines.
	{"pkg/command/join", "pkg/machines/authority"},
	{"pkg/machines/keysave", "pkg/machines/member"},
	{"pkg/machines", "pkg/machines/store", "pkg/machines/token"},

	// The router.
	{"pkg/router/view"},
	{"pkg/router"},
	{"pkg/router/hosts", "pkg/router/placement"},

	// The connection between machines.
	{"pkg/link"},

	// The settings that endanger data.
	{"pkg/risk"},

	// Interfaces to the outside.
	{"pkg/csi", "pkg/command/keyexport", "pkg/kube/keyservice", "pkg/ha/agent", "pkg/monitoring"},
	{"pkg/ha/fitness", "pkg/ha/lastgood"},
	{"pkg/ha/verify", "pkg/rebind", "pkg/rebind/watch"},
	{"pkg/ha", "pkg/ha/diskagent", "pkg/ha/fence", "pkg/ha/handover", "pkg/ha/stall"},
	{"pkg/csi/v0", "pkg/config", "pkg/directory/client", "pkg/directory/server", "pkg/kube", "pkg/monitoring/trace"},
	{"pkg/csi/page", "pkg/directory/wire", "pkg/ha/blockers", "pkg/ha/drbd", "pkg/ha/ocf", "pkg/ha/pacemaker", "pkg/ha/writecache", "proto/csi/v0"},

	// The rules for problems, and the facts that only they need.
	{"pkg/damage", "pkg/lost"},
	{"pkg/status"},

	// Services, which hold the policy.
	{"pkg/backup/detached", "pkg/backup/discard", "pkg/backup/replace", "pkg/rebind/source", "pkg/takeover/mover"},
	{"pkg/backup"},
	{"pkg/backup/capture", "pkg/backup/choices", "pkg/backup/identity", "pkg/backup/restore", "pkg/browse"},
	{"pkg/backup/incremental"},
	{"pkg/backup/queue", "pkg/backup/scratch", "pkg/backup/target"},
	{"pkg/backup/catalog"},
	{"pkg/lineage"},
	{"pkg/ephemeral", "pkg/replica", "pkg/replica/served"},
	{"pkg/replica/fit", "pkg/replica/peer", "pkg/replica/receive", "pkg/replica/send", "pkg/replica/shed"},
	{"pkg/replica/manifest"},
	{"pkg/controller", "pkg/node/follow", "pkg/node"},
	{"pkg/node/inspect", "pkg/node/isolate", "pkg/node/paths", "pkg/node/ready", "pkg/node/reconnect", "pkg/node/subscribe", "pkg/node/sweep", "pkg/node/trim", "pkg/node/tune"},
	{"pkg/node/record"},

	// The parts of the controller.
	{"pkg/controller/adopt", "pkg/controller/exchange", "pkg/controller/move", "pkg/controller/orphan", "pkg/controller/reassign", "pkg/controller/reconcile"},
	{"pkg/controller/health", "pkg/controller/offer", "pkg/controller/provision", "pkg/controller/rollback", "pkg/controller/schedule", "pkg/controller/writeback"},
	{"pkg/controller/reclaim", "pkg/controller/snapshot"},
	{"pkg/controller/trash"},
	{"pkg/controller/destroy", "pkg/controller/publish"},
	{"pkg/controller/access", "pkg/controller/choose", "pkg/controller/keyring"},
	{"pkg/controller/room"},
	{"pkg/controller/meter", "pkg/controller/pool"},
	{"pkg/controller/index", "pkg/controller/listing", "pkg/controller/report"},
	{"pkg/controller/record"},
	{"pkg/controller/class"},

	// Access to the host.
	{"pkg/attach/native", "pkg/attach/nfs/forward"},
	{"pkg/attach/iscsi", "pkg/attach/nfs", "pkg/attach/nvme", "pkg/export/lio", "pkg/export/nfsd", "pkg/export/nvmet", "pkg/export/offline", "pkg/local/fence", "pkg/takeover/oldtarget"},
	{"pkg/attach", "pkg/attach/iscsi/redirect", "pkg/attach/nvme/handshake", "pkg/backup/restic", "pkg/blockdev", "pkg/export", "pkg/export/configfs", "pkg/export/nfsd/nfsconf", "pkg/export/nvmet/gate", "pkg/export/zvol", "pkg/kms", "pkg/kms/provider", "pkg/local/grant", "pkg/local/procs", "pkg/local/zfsmount", "pkg/zfs"},
	{"pkg/backup/segmentfs", "pkg/mount", "pkg/zfs/cloning", "pkg/zfs/sendstream", "pkg/zfs/zvoldev"},
	{"pkg/blockdev/mapper", "pkg/mount/direct"},
	{"pkg/mount/kernel"},
	{"pkg/kstat", "pkg/mount/diskio", "pkg/mount/kernel/child"},

	// Shared types and helpers.
	{"pkg/auth/grpctls", "pkg/help", "pkg/yamlout"},
	{"pkg/auth/certs", "pkg/auth/chap", "pkg/backup/gaps", "pkg/backup/secrets", "pkg/backup/segment", "pkg/config/label", "pkg/takeover"},
	{"pkg/directory", "pkg/retention", "pkg/volume"},
	{"pkg/base/admin", "pkg/base/atomicfile", "pkg/base/hostroot", "pkg/base/input", "pkg/base/limit", "pkg/base/lock", "pkg/base/op", "pkg/base/run"},
	{"pkg/base/distro", "pkg/base/failpoint", "pkg/base/fault", "pkg/base/lazy", "pkg/base/logtail", "pkg/base/quiet", "pkg/base/retry", "pkg/base/nosignal", "pkg/base/shell", "pkg/base/smallfile", "pkg/base/version"},
}

// protobuf lists the import paths of protobuf and of the generated CSI types.
var protobuf = []string{
	"google.golang.org/protobuf",
	"google.golang.org/genproto",
	"github.com/golang/protobuf",
	"github.com/container-storage-interface/spec",
	module + "proto",
}

func TestEveryPackageHasALayer(t *testing.T) {
	packages := map[string]bool{}
	for file := range readImports(t) {
		packages[path.Dir(file)] = true
	}
	for _, pkg := range slices.Concat(layers...) {
		if !packages[pkg] {
			t.Errorf("%s does not exist or is listed twice: remove it from layers", pkg)
		}
		delete(packages, pkg)
	}
	for pkg := range packages {
		t.Errorf("%s has no layer: add it to layers", pkg)
	}
}

func TestImportsPointDown(t *testing.T) {
	for file, imports := range readImports(t) {
		for _, imported := range imports {
			if pkg, ours := strings.CutPrefix(imported, module); ours && layerOf(pkg) <= layerOf(path.Dir(file)) {
				t.Errorf("%s imports %s, which is not in a lower layer", file, pkg)
			}
		}
	}
}

func TestProgramImportsNoTestCode(t *testing.T) {
	for file, imports := range readImports(t) {
		for _, imported := range imports {
			if within(imported, module+"test") {
				t.Errorf("%s imports %s, which only tests may use", file, imported)
			}
		}
	}
}

func TestNoProtobufBelowCSI(t *testing.T) {
	for file, imports := range readImports(t) {
		if within(file, "pkg/csi", "pkg/directory/client", "pkg/directory/server", "pkg/directory/wire", "proto") || layerOf(path.Dir(file)) < layerOf("pkg/csi") {
			continue
		}
		for _, imported := range imports {
			if within(imported, protobuf...) {
				t.Errorf("%s imports %s: translate protobuf types in pkg/csi", file, imported)
			}
		}
	}
}

// layerOf returns the row of a package in layers, or -1.
func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(row []string) bool { return slices.Contains(row, pkg) })
}

// within reports whether name is one of dirs or lies below one of them.
func within(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", dir+"/") })
}

// readImports returns the imports of each source file of the program, whatever
// its build tags. It skips test files, which may import fakes and higher layers.
func readImports(t *testing.T) map[string][]string {
	t.Helper()
	imports := map[string][]string{}
	visit := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path.Join(root, file), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		imports[file] = make([]string, len(parsed.Imports))
		for i, spec := range parsed.Imports {
			if imports[file][i], err = strconv.Unquote(spec.Path.Value); err != nil {
				return err
			}
		}
		return nil
	}
	for _, dir := range []string{"cmd", "pkg", "proto"} {
		if err := fs.WalkDir(os.DirFS(root), dir, visit); err != nil {
			t.Fatal(err)
		}
	}
	return imports
}
