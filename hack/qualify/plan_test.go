package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/inputs"
)

// leftOut holds the reason for each test or scenario of test/system and test/backup that no piece runs.
var leftOut = map[string]string{
	"TestPair/Reboot":                     "make machines runs it",
	"TestPair/PowerLoss":                  "make machines runs its short form",
	"TestPair/UnsyncedWrite":              "make machines runs it",
	"TestPair/TwoReaders":                 "make machines runs it",
	"TestPair/ZeroedAfterReboot":          "make machines runs it",
	"TestPair/DeadNode":                   "make machines runs it",
	"TestVolatileDisks":                   "make machines runs it",
	"TestFailoverWithDRBD/PlannedMove":    "router-pair has the same move",
	"TestFailoverWithDRBD/TimedPowerLoss": "router-pair has the same power loss",
	"TestFailoverWithDRBD/WriteLatency":   "it is a measurement",
	"TestFailoverWithDRBD/ManyVolumes":    "it is a measurement",
	"TestMigrate/Throughput":              "it is a measurement",
	"TestBoot":                            "it is a part of TestPowerCuts",
	"TestProcesses":                       "it is a measurement",
	"TestMemory":                          "it is a measurement",
	"TestSpeed":                           "it is a measurement",
	"TestSegmentSpeed":                    "it is a measurement",
}

// machineTests returns the full names of each test's scenarios, or the test's name if it has none.
func machineTests(t *testing.T) map[string][]string {
	files, err := filepath.Glob("../../test/system/*/*_test.go")
	must(t, err)
	backupFiles, err := filepath.Glob("../../test/backup/*_test.go")
	must(t, err)
	tests := map[string][]string{}
	for _, path := range append(files, backupFiles...) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		must(t, err)
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && strings.HasPrefix(f.Name.Name, "Test") {
				tests[f.Name.Name] = scenariosOf(f)
			}
		}
	}
	return tests
}

// scenariosOf finds the calls of lab.NewScenario, and the rows of the form {"Name", function}.
func scenariosOf(test *ast.FuncDecl) (names []string) {
	for node := range ast.Preorder(test) {
		var first ast.Expr
		if row, ok := node.(*ast.CompositeLit); ok && row.Type == nil && len(row.Elts) == 2 {
			first = row.Elts[0]
		} else if call, ok := node.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "lab.NewScenario" {
			first = call.Args[0]
		}
		if name, ok := first.(*ast.BasicLit); ok {
			names = append(names, test.Name.Name+"/"+strings.Trim(name.Value, `"`))
		}
	}
	if names == nil {
		return []string{test.Name.Name}
	}
	return names
}

func TestEachScenarioHasAPieceOrAReason(t *testing.T) {
	var proofs, known []string
	for _, p := range pieces {
		proofs = append(proofs, p.proofs...)
	}
	for test, names := range machineTests(t) {
		known = slices.Concat(known, names, []string{test})
		for _, name := range names {
			if slices.Contains(proofs, passLine(name)) == (leftOut[test]+leftOut[name] != "") {
				t.Errorf("%s must be either in a piece or in leftOut", name)
			}
		}
		for _, proof := range proofs {
			if strings.Contains(proof, " "+test+"/") && !slices.ContainsFunc(names, func(name string) bool { return passLine(name) == proof }) {
				t.Errorf("no scenario prints %q", proof)
			}
		}
	}
	for name := range leftOut {
		if !slices.Contains(known, name) {
			t.Errorf("%s is left out, but does not exist", name)
		}
	}
}

// CI runs no file with the tag long.
func TestEachLongTestHasAPieceOrIsAMeasurement(t *testing.T) {
	measurements := []string{"TestBench", "TestCostOfLatency", "TestCostOfManySegments", "TestRebindTimeIsFlat", "TestScale", "TestTopStartsNoProcessForManyVolumes"}
	files, err := git("../..", "grep", "-lE", "^//go:build.* long", "--", "*_test.go", ":!test/backup")
	must(t, err)
	for file := range strings.FieldsSeq(files) {
		text, err := os.ReadFile(filepath.Join("../..", file))
		must(t, err)
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)\(t `).FindAllStringSubmatch(string(text), -1) {
			test, proof := match[1], regexp.MustCompile(match[1]+`\b`)
			hasPiece := slices.ContainsFunc(pieces, func(p piece) bool {
				return slices.Contains(p.packages, filepath.Dir(file)) && slices.ContainsFunc(p.proofs, proof.MatchString)
			})
			if hasPiece == slices.Contains(measurements, test) {
				t.Errorf("%s of %s must be either in a piece or a measurement", test, file)
			}
		}
	}
}

// On Debian 12, which CI uses, these tests pass without reaching the feature.
func TestFeaturesThatDebian12LacksRunOnDebian13(t *testing.T) {
	for test, feature := range map[string]string{
		"TestScenariosOnZFS":              "the replication of encrypted volumes",
		"TestMigrate/ThereAndBack":        "the migration of encrypted volumes",
		"TestSegmentHistories":            "segments of encrypted disks",
		"TestGuestAuthentication":         "NVMe's keys on a host",
		"TestGuestKeysAreUsedOrRefused":   "NVMe's keys on a node",
		"TestLocalVolumeCanBeIDMapped":    "ID-mapped mounts",
		"TestLocalVolumeKeepsItsFeatures": "the expansion of a mounted local disk",
	} {
		if !slices.ContainsFunc(pieces, func(p piece) bool { return p.images[0] == "trixie" && slices.Contains(p.proofs, passLine(test)) }) {
			t.Errorf("no piece tests %s: run %s on trixie", feature, test)
		}
	}
}

func TestEachPieceWithAPairRunsAlone(t *testing.T) {
	files, err := git("../..", "grep", "-l", "lab.NewFailoverCluster(", "--", "test/system")
	must(t, err)
	for file := range strings.FieldsSeq(files) {
		text, err := os.ReadFile(filepath.Join("../..", file))
		must(t, err)
		for function := range strings.SplitSeq(string(text), "\nfunc ") {
			if !strings.Contains(function, "lab.NewFailoverCluster(") {
				continue
			}
			test, _, _ := strings.Cut(function, "(")
			users := slices.DeleteFunc(slices.Clone(pieces), func(p piece) bool { return !strings.Contains(p.proofs[0], " "+test+"/") })
			if len(users) == 0 || slices.ContainsFunc(users, func(p piece) bool { return !p.isAlone }) {
				t.Errorf("%s of %s starts a pair, so it must be a test whose pieces all run alone", test, file)
			}
		}
	}
}

func TestEachFurtherImageHasAProof(t *testing.T) {
	for _, p := range pieces {
		for _, image := range p.images[1:] {
			if !strings.Contains(strings.Join(p.proofs, " "), image) {
				t.Errorf("nothing shows that %s boots %s: give that image its own piece", p.name, image)
			}
		}
	}
}

// A wrong package would keep a result although its test has changed.
func TestEachPieceNamesThePackagesOfItsTests(t *testing.T) {
	for _, p := range pieces {
		var source strings.Builder
		for _, dir := range p.packages {
			files, err := filepath.Glob(filepath.Join("../..", dir, "*_test.go"))
			must(t, err)
			for _, file := range files {
				text, err := os.ReadFile(file)
				must(t, err)
				source.Write(text)
			}
		}
		for _, test := range regexp.MustCompile(`\bTest\w+`).FindAllString(strings.Join(p.proofs, " "), -1) {
			if !strings.Contains(source.String(), "func "+test+"(") {
				t.Errorf("%s runs %s, which is not in %q", p.name, test, p.packages)
			}
		}
	}
}

func TestChangesOfThisCheckoutRepeatTheRightPieces(t *testing.T) {
	checkout, err := inputs.Read("../..")
	must(t, err)
	var all []string
	readers := map[string][]string{}
	for _, p := range corePieces() {
		all = append(all, p.name)
		files, err := checkout.Files(p.packages...)
		must(t, err)
		for _, file := range files {
			readers[file] = append(readers[file], p.name)
		}
	}
	for file, want := range map[string][]string{
		"docs/development/design.md":            nil,
		"docs/development/rebind.md":            nil,
		"docs/development/testing.md":           nil,
		"CHANGELOG.md":                          nil,
		"test/system/replica/standby_test.go":   {"migrate", "standby", "local"},
		"docs/standby-repair.md":                {"migrate", "standby", "local"},
		"test/k8s/rebind.sh":                    {"k8s", "k8s-rebind", "k8s-local"},
		"pkg/protect/backup/restore/restore.go": all,
		"deploy/helm/tarn/values.yaml":          all,
		"hack/compare/tools":                    all, // hack/k8s/run calls it
		"hack/vm/packages":                      all,
		"test/lab/vm/vmctl/guest.go":            all,
	} {
		if _, err := os.Stat(filepath.Join("../..", file)); err != nil || !slices.Equal(readers[file], want) {
			t.Errorf("%s is an input of %q, want %q (%v)", file, readers[file], want, err)
		}
	}
}

func TestTheResultsAreNoInput(t *testing.T) {
	checkout, err := inputs.Read("../..")
	must(t, err)
	for _, p := range pieces {
		files, err := checkout.Files(p.packages...)
		must(t, err)
		if slices.ContainsFunc(files, func(file string) bool { return filepath.Dir(file) == filepath.Dir(resultsPath) }) {
			t.Errorf("a commit of %s outdates %s", resultsPath, p.name)
		}
	}
}

// The fingerprint in test/lab/prepared.go covers the inputs of test/lab.
func TestOnlyChangesOfTheSetupDiscardThePreparedDisks(t *testing.T) {
	checkout, err := inputs.Read("../..")
	must(t, err)
	files, err := checkout.Files("test/lab")
	must(t, err)
	for file, want := range map[string]bool{
		"pkg/cli/hasetup/layout.go":             true,
		"hack/release/packages.go":              true,
		"deploy/systemd/tarn.service":           true,
		"docs/high-availability.md":             true,
		"test/lab/failover.go":                  true,
		"hack/vm/systemd-root":                  true,
		"docs/development/failover.md":          false,
		"test/system/failover/failover_test.go": false,
		"hack/qualify/plan.go":                  false,
	} {
		if _, err := os.Stat(filepath.Join("../..", file)); err != nil || slices.Contains(files, file) != want {
			t.Errorf("%s is an input: %t, want %t (%v)", file, !want, want, err)
		}
	}
}

func TestHelpListsTheTargetsOfEachPiece(t *testing.T) {
	help, err := exec.Command("make", "-C", "../..", "help-all").Output()
	must(t, err)
	for _, p := range pieces {
		for _, target := range slices.Concat(p.tools, p.target[:1]) {
			if !strings.Contains(string(help), "\n  "+target+" ") {
				t.Errorf("%s needs the target %s", p.name, target)
			}
		}
	}
}
