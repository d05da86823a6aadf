package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	pieceLimit = 2 * time.Hour
	// toolsLimit allows for building the guest images and Kubernetes, which later runs find in the cache.
	toolsLimit = 2 * time.Hour
	// unmeasuredDuration is the time that a run plans for a piece that has never passed.
	unmeasuredDuration = time.Hour
)

// piece is a part of the qualification that needs no other part.
type piece struct {
	name string
	// tools and target are arguments of make. Only the target counts toward pieceLimit.
	tools, target []string
	// started is the output that shows that the piece has reached its first test.
	started string
	// proofs must all be in the output, because `go test` also succeeds if it selects nothing.
	proofs []string
	// packages hold the piece's own tests. Package inputs derives all other dependencies from them.
	packages []string
	// images are the guests' systems. The first becomes TARN_IMAGE, and the test itself must boot any others.
	images []string
	// promise is the promise about data for which the piece is in the core. It is empty for all other pieces.
	promise string
	// isByHand is true if the piece needs programs that a person must install, so that no workflow can run it.
	isByHand bool
	// isAlone is true if no other piece may run at the same time.
	isAlone bool
}

// in adds packages.
func (p piece) in(packages string) piece {
	p.packages = slices.Concat(p.packages, strings.Fields(packages))
	return p
}

// on replaces the images.
func (p piece) on(images string) piece {
	p.images = strings.Fields(images)
	return p
}

// needing replaces the targets that build the piece's tools.
func (p piece) needing(tools string) piece {
	p.tools = strings.Fields(tools)
	return p
}

// core adds the piece to `make qualify-core`.
func (p piece) core(promise string) piece {
	p.promise = promise
	return p
}

func (p piece) isCore() bool { return p.promise != "" }

// only makes the piece run one scenario of its target, under a new name.
func (p piece) only(scenario string) piece {
	p.name += "-" + strings.ToLower(scenario)
	p.target = append(slices.Clone(p.target), "SCENARIOS="+scenario)
	return p
}

// byHand keeps the piece out of the workflows.
func (p piece) byHand() piece {
	p.isByHand = true
	return p
}

// alone gives the piece the whole machine. A pair needs that, because Pacemaker fences a starved host, and because
// the pairs share the prepared disks.
func (p piece) alone() piece {
	p.isAlone = true
	return p
}

func corePieces() []piece {
	return slices.DeleteFunc(slices.Clone(pieces), func(p piece) bool { return !p.isCore() })
}

func passLine(test string) string { return "--- PASS: " + test + " (" }

func goTests(name, target string, tests ...string) piece {
	p := piece{name: name, tools: []string{"vm-images"}, target: strings.Fields(target), started: "=== RUN   " + tests[0]}
	for _, test := range tests {
		p.proofs = append(p.proofs, passLine(test))
	}
	return p.on("bookworm")
}

// whole returns a piece whose target runs all scenarios of a test.
func whole(name, target, test, scenarios string) piece {
	var tests []string
	for scenario := range strings.FieldsSeq(scenarios) {
		tests = append(tests, test+"/"+scenario)
	}
	return goTests(name, target, tests...)
}

// selected returns a piece that runs only some scenarios of a test.
func selected(name, target, test, scenarios string) piece {
	return whole(name, target+" SCENARIOS="+strings.ReplaceAll(scenarios, " ", "|"), test, scenarios)
}

func failover(name, scenarios string) piece {
	return selected(name, "failover DISKS=DRBD TARN_MOVES=1 TARN_LOAD=1", "TestFailoverWithDRBD", scenarios).in(failoverTests).alone()
}

// named returns a piece whose target selects whole tests. The scenarios are their names without "Test".
func named(name, target, scenarios string) piece {
	tests := strings.Fields("Test" + strings.ReplaceAll(scenarios, " ", " Test"))
	return goTests(name, target+" SCENARIOS="+strings.ReplaceAll(scenarios, " ", "|"), tests...)
}

func backups(name, scenarios string) piece {
	return named(name, "backup", scenarios).in("test/backup")
}

// long returns a piece that runs guest tests of one package at their full size.
func long(name, dir, scenarios string) piece {
	return named(name, "long TARN_CPUS=1 PACKAGE=./"+dir, scenarios).in(dir)
}

func cluster(target string) piece {
	return piece{
		name: target, tools: []string{"vm-images", "k8s-programs"}, target: []string{target},
		started: "s  the storage host joins", proofs: []string{"k8s: all steps passed"},
	}.on("bookworm").in("test/k8s test/k8s/registrar test/k8s/livenessprobe")
}

// storageSuite returns pieces that together run Kubernetes' External Storage suite with local access.
func storageSuite(parts int) (all []piece) {
	for part := 1; part <= parts; part++ {
		p := cluster("k8s-e2e").in("test/k8s/suite test/k8s/agnhost").on("trixie")
		p.name = fmt.Sprint("k8s-suite-", part)
		p.target = append(p.target, "TARN_E2E_ACCESS=local", fmt.Sprintf("TARN_E2E_PART=%d/%d", part, parts))
		// A spec can skip itself, which is no failure.
		p.proofs = append(p.proofs, "passed  nfs-", "passed  iscsi-")
		all = append(all, p)
	}
	return all
}
