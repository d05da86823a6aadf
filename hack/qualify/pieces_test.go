package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// leftOut holds the reason for each test or scenario of test/system and test/backup that no piece runs.
var leftOut = map[string]string{
	"TestPair":                            "make machines runs its short form",
	"TestVolatileDisks":                   "make machines runs it",
	"TestStartSidecarsInGuest":            "it is a part of TestVolatileDisks",
	"TestDeadServer":                      "make faults runs it",
	"TestSwitch":                          "failover-upgrade and k8s-join make the same switch in other layouts",
	"TestFailoverWithDRBD/PlannedMove":    "router-pair has the same move",
	"TestFailoverWithDRBD/TimedPowerLoss": "router-pair has the same power loss",
	"TestFailoverWithDRBD/NetworkLoss":    "failover-shared has the same event",
	"TestFailoverWithDRBD/WriteLatency":   "it is a measurement",
	"TestFailoverWithDRBD/ManyVolumes":    "it is a measurement",
	"TestMigrate/Throughput":              "it is a measurement",
	"TestBoot":                            "it is a part of TestPowerCuts",
	"TestProcesses":                       "it is a measurement",
	"TestMemory":                          "it is a measurement",
	"TestSpeed":                           "it is a measurement",

	"TestWritesDuringTheSnapshot":                   onlyMakeBackup,
	"TestLongPaths":                                 onlyMakeBackup,
	"TestSmallHolesTakeNoSpace":                     onlyMakeBackup,
	"TestRebindOfADisk":                             onlyMakeBackup,
	"TestRebindWithAnInheritedKey":                  onlyMakeBackup,
	"TestResticAlone":                               onlyMakeBackup,
	"TestRepeatedRestore":                           onlyMakeBackup,
	"TestInstallations":                             onlyMakeBackup,
	"TestUpgrade":                                   onlyMakeBackup,
	"TestPassword":                                  onlyMakeBackup,
	"TestDoubtfulSetup":                             onlyMakeBackup,
	"TestZoneWithoutFiles":                          onlyMakeBackup,
	"TestRoomForRestores":                           onlyMakeBackup,
	"TestRoomForCopies":                             onlyMakeBackup,
	"TestRoomForASlowBackup":                        onlyMakeBackup,
	"TestRoomOnAnEmptyPool":                         onlyMakeBackup,
	"TestSlowUploadDelaysNoOtherVolume":             onlyMakeBackup,
	"TestUnfinishedUploadOutlastsThePrune":          onlyMakeBackup,
	"TestHostsShareARepository":                     onlyMakeBackup,
	"TestScheduleNamesTheSnapshotsThatHoldTheSpace": onlyMakeBackup,
	"TestForgetMakesRoomInAFullTarget":              onlyMakeBackup,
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

func TestPlanFitsTheLimits(t *testing.T) {
	var total time.Duration
	for _, p := range pieces {
		planned := time.Duration(p.minutes) * time.Minute
		if total += planned; planned > pieceLimit*3/4 {
			t.Errorf("%s has no margin for a slow machine: split it", p.name)
		}
	}
	if total > 8*time.Hour {
		t.Errorf("the pieces take %s", total)
	}
}

func TestHelpListsTheTargetsOfEachPiece(t *testing.T) {
	help, err := exec.Command("make", "-C", "../..", "help").Output()
	must(t, err)
	for _, p := range pieces {
		for _, target := range slices.Concat(p.tools, p.target[:1]) {
			if !strings.Contains(string(help), "\n  "+target+" ") {
				t.Errorf("%s needs the target %s", p.name, target)
			}
		}
	}
}

const onlyMakeBackup = "the eight hours have no room for it, so a release also runs make backup"
