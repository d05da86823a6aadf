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

	// The groups that have only a doc.go.
	{"pkg/auth", "pkg/base", "pkg/cli", "pkg/datapath", "pkg/diagnose", "pkg/fleet", "pkg/linux", "pkg/protect"},

	// The kubectl plugin, and its other end in a pod.
	{"pkg/cli/plugin"},
	{"pkg/cli/plugin/answer", "pkg/cli/plugin/describe", "pkg/cli/plugin/trialclaim", "pkg/cli/plugin/followup", "pkg/cli/plugin/importer", "pkg/cli/plugin/survey"},
	{"pkg/cli/plugin/apply", "pkg/cli/plugin/install", "pkg/cli/plugin/viewer", "pkg/cli/plugin/workloads", "pkg/cli/ui"},
	{"pkg/cli/plugin/kubectl", "pkg/cli/plugin/unpack", "pkg/cli/podexec", "pkg/cli/ui/tunnel"},

	// Commands and the daemon.
	{"pkg/cli/demo", "pkg/cli/hasetup", "pkg/cli/setup"},
	{"pkg/cli/client", "pkg/cli/keybundle", "pkg/daemon"},
	{"pkg/cli/dispatch"},
	{"pkg/cli/dispatch/overview", "pkg/daemon/api", "pkg/daemon/assemble"},
	{"pkg/diagnose/bugreport", "pkg/diagnose/check", "pkg/cli/hastatus"},

	// The membership of machines.
	{"pkg/cli/join", "pkg/fleet/machines/authority"},
	{"pkg/fleet/machines/keysave", "pkg/fleet/machines/member"},
	{"pkg/fleet/machines", "pkg/fleet/machines/store", "pkg/fleet/machines/token"},

	// The router.
	{"pkg/fleet/router/view"},
	{"pkg/fleet/router"},
	{"pkg/fleet/router/hosts", "pkg/fleet/router/placement"},

	// The connection between machines.
	{"pkg/fleet/link", "pkg/fleet/upgraded"},

	// The settings that endanger data.
	{"pkg/diagnose/risk"},

	// Interfaces to the outside.
	{"pkg/csi", "pkg/cli/keyexport", "pkg/kube/keyservice", "pkg/protect/ha/agent", "pkg/monitoring"},
	{"pkg/protect/ha/fitness", "pkg/protect/ha/lastgood"},
	{"pkg/protect/ha/verify", "pkg/protect/rebind", "pkg/protect/rebind/watch", "pkg/protect/nodeloss"},
	{"pkg/protect/ha", "pkg/protect/ha/diskagent", "pkg/protect/ha/fencepeer", "pkg/protect/ha/handover", "pkg/protect/ha/stall"},
	{"pkg/csi/v0", "pkg/config", "pkg/directory/subscriber", "pkg/directory/server", "pkg/kube", "pkg/monitoring/trace"},
	{"pkg/csi/page", "pkg/directory/wire", "pkg/protect/ha/blockers", "pkg/protect/ha/drbd", "pkg/protect/ha/ocf", "pkg/protect/ha/pacemaker", "pkg/protect/ha/writecache", "proto/csi/v0"},

	// The rules for problems, and the facts that only they need.
	{"pkg/diagnose/damage", "pkg/diagnose/lost"},
	{"pkg/status"},

	// Services, which hold the policy.
	{"pkg/protect/backup/detached", "pkg/protect/backup/discard", "pkg/protect/backup/replace", "pkg/protect/rebind/source", "pkg/controller/importing/mover"},
	{"pkg/protect/backup"},
	{"pkg/protect/backup/capture", "pkg/protect/backup/choices", "pkg/protect/backup/identity", "pkg/protect/backup/restore", "pkg/protect/browse"},
	{"pkg/protect/backup/incremental"},
	{"pkg/protect/backup/queue", "pkg/protect/backup/scratch", "pkg/protect/backup/target"},
	{"pkg/protect/backup/catalog"},
	{"pkg/protect/lineage"},
	{"pkg/ephemeral", "pkg/protect/replica", "pkg/protect/replica/served"},
	{"pkg/protect/replica/fit", "pkg/protect/replica/peer", "pkg/protect/replica/receive", "pkg/protect/replica/send", "pkg/protect/replica/shed"},
	{"pkg/protect/replica/manifest"},
	{"pkg/controller", "pkg/node/follow", "pkg/node"},
	{"pkg/node/ended", "pkg/node/inspect", "pkg/node/isolate", "pkg/node/paths", "pkg/node/ready", "pkg/node/reconnect", "pkg/node/subscribe", "pkg/node/sweep", "pkg/node/trim", "pkg/node/tune"},
	{"pkg/node/stagerecord"},

	// The parts of the controller.
	{"pkg/controller/adopt", "pkg/controller/exchange", "pkg/controller/move", "pkg/controller/orphan", "pkg/controller/reassign", "pkg/controller/reconcile"},
	{"pkg/controller/health", "pkg/controller/offer", "pkg/controller/provision", "pkg/controller/rollback", "pkg/controller/schedule", "pkg/controller/writeback"},
	{"pkg/controller/past"},
	{"pkg/controller/reclaim", "pkg/controller/snapshot"},
	{"pkg/controller/trash"},
	{"pkg/controller/destroy", "pkg/controller/publish"},
	{"pkg/controller/localaccess", "pkg/controller/choose", "pkg/controller/keyring"},
	{"pkg/controller/room"},
	{"pkg/controller/meter", "pkg/controller/pool"},
	{"pkg/controller/index", "pkg/controller/listing", "pkg/controller/report"},
	{"pkg/controller/record"},
	{"pkg/controller/class"},

	// Access to the host.
	{"pkg/datapath/attach/local", "pkg/datapath/attach/nfs/forward"},
	{"pkg/datapath/attach/iscsi", "pkg/datapath/attach/nfs", "pkg/datapath/attach/nvme", "pkg/datapath/export/lio", "pkg/datapath/export/nfsd", "pkg/datapath/export/nvmet", "pkg/datapath/export/localonly", "pkg/datapath/local/fence", "pkg/datapath/export/oldtarget"},
	{"pkg/datapath/attach", "pkg/datapath/attach/iscsi/redirect", "pkg/datapath/attach/nvme/handshake", "pkg/protect/backup/restic", "pkg/linux/blockdev", "pkg/datapath/export", "pkg/datapath/export/configfs", "pkg/datapath/export/nfsd/nfsconf", "pkg/datapath/export/nvmet/gate", "pkg/datapath/export/zvol", "pkg/auth/kms", "pkg/auth/kms/provider", "pkg/datapath/local/grant", "pkg/datapath/local/localmount", "pkg/linux/zfs"},
	{"pkg/linux/procs"},
	{"pkg/protect/backup/segmentfs", "pkg/linux/mount", "pkg/linux/zfs/cloning", "pkg/linux/zfs/sendstream", "pkg/linux/zfs/zvoldev"},
	{"pkg/linux/blockdev/mapper", "pkg/linux/mount/direct"},
	{"pkg/linux/mount/kernel"},
	{"pkg/linux/kstat", "pkg/linux/mount/diskio", "pkg/linux/mount/kernel/child"},

	// Shared types and helpers.
	{"pkg/auth/grpctls", "pkg/cli/help", "pkg/base/yamlout"},
	{"pkg/auth/certs", "pkg/auth/chap", "pkg/protect/backup/gaps", "pkg/protect/backup/secrets", "pkg/protect/backup/segment", "pkg/config/label", "pkg/controller/importing"},
	{"pkg/directory", "pkg/controller/retention", "pkg/volume"},
	{"pkg/base/admin", "pkg/base/atomicfile", "pkg/base/hostroot", "pkg/base/input", "pkg/base/limit", "pkg/base/lock", "pkg/base/op", "pkg/base/run"},
	{"pkg/base/distro", "pkg/base/failpoint", "pkg/base/fault", "pkg/base/lazy", "pkg/base/logtail", "pkg/base/quiet", "pkg/base/retry", "pkg/base/nosignal", "pkg/base/shell", "pkg/base/smallfile", "pkg/base/terminal", "pkg/base/version"},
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
		if within(file, "pkg/csi", "pkg/directory/subscriber", "pkg/directory/server", "pkg/directory/wire", "proto") || layerOf(path.Dir(file)) < layerOf("pkg/csi") {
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
