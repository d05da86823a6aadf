// Package v1 runs the csi.v1 suite of csi-test for several kinds of volumes. That suite
// silently skips specs when a capability is missing, so this package compares the skipped
// specs with an expected list.
package v1

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kubernetes-csi/csi-test/v5/pkg/sanity"
	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/ginkgo/v2/types"
	"github.com/onsi/gomega"
	"google.golang.org/grpc"
)

// Kind is a volume configuration to test.
type Kind struct {
	Name string
	// Address is the driver's endpoint.
	Address string
	// ControllerAddress is set if another process serves the Controller service.
	ControllerAddress string
	// Parameters and Mutable are the volume's immutable and mutable parameters.
	Parameters, Mutable map[string]string
	// SizeBytes and ExpandedBytes are the volume's size before and after expansion.
	SizeBytes, ExpandedBytes int64
	Block                    bool
	// Dir is an existing folder for the target and staging paths.
	Dir string
	// CheckPath, if set, replaces the local check of a path's type.
	CheckPath func(path string) (sanity.PathKind, error)
	// Succeeded, if set, gets the request of each successful call. Calls can be concurrent.
	Succeeded func(request any)
	// Only, if set, limits the run to specs whose names contain it. Why is the reason for
	// skipping the others.
	Only, Why string
	// Skips maps name fragments of the specs that must be skipped to the reasons. Both
	// unexpected and missing skips fail the test.
	Skips map[string]string
	// Omits is like Skips, for specs that the suite would run.
	Omits map[string]string
}

// AcrossHosts are the specs that fail if a selector puts their volumes on different hosts.
var AcrossHosts = map[string]string{
	"snapshot with already existing name and different source volume ID": "a snapshot's name is unique only on its host",
}

// NeverRun are the specs that no driver of this kind can run.
var NeverRun = map[string]string{
	"ListVolumes pagination should detect volumes added between pages":                                           "csi-test itself has it pending",
	"when publishing more volumes than the node max attach limit":                                                "it makes as many volumes as a node can attach",
	"CreateSnapshot [Controller Server] should succeed when creating a snapshot with accessibility requirements": "snapshots are where their volume is: SNAPSHOT_ACCESSIBILITY_CONSTRAINTS is not offered",
	"ControllerGetNodeInfo [Controller Server]":                                                                  "each node describes itself: GET_NODE_INFO is not offered",
	"NodeGetInfo should return appropriate values when controller_get_node_info is set":                          "each node describes itself: NODE_INFO_FROM_CONTROLLER is not offered",
}

func (k Kind) config() sanity.TestConfig {
	c := sanity.NewTestConfig() // with the default IDGen
	c.Address, c.ControllerAddress = k.Address, k.ControllerAddress
	c.TargetPath = filepath.Join(k.Dir, "target")
	c.StagingPath = filepath.Join(k.Dir, "staging")
	c.TestVolumeSize = k.SizeBytes
	c.TestVolumeExpandSize = k.ExpandedBytes
	c.TestVolumeParameters = k.Parameters
	c.TestVolumeMutableParameters = k.Mutable
	if k.Block {
		c.TestVolumeAccessType = "block"
	}
	c.CheckPath = k.CheckPath
	if k.Succeeded != nil {
		observer := grpc.WithChainUnaryInterceptor(k.observe)
		c.DialOptions, c.ControllerDialOptions = append(c.DialOptions, observer), append(c.ControllerDialOptions, observer)
	}
	return c
}

func (k Kind) observe(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	err := invoke(ctx, method, request, reply, conn, options...)
	if err == nil {
		k.Succeeded(request)
	}
	return err
}

// Run runs every spec for every kind. It can be called only once per process.
func Run(t *testing.T, kinds ...Kind) {
	t.Helper()
	gomega.RegisterFailHandler(ginkgo.Fail)
	for _, k := range kinds {
		config := k.config()
		ginkgo.Describe(k.Name+":", func() {
			ginkgo.BeforeEach(func() {
				if !strings.Contains(ginkgo.CurrentSpecReport().FullText(), k.Only) {
					ginkgo.Skip(k.Why)
				}
				for part, why := range k.Omits {
					if strings.Contains(ginkgo.CurrentSpecReport().FullText(), part) {
						ginkgo.Skip(why)
					}
				}
			})
			sc := sanity.GinkgoTest(&config)
			t.Cleanup(sc.Finalize)
		})
	}
	var report types.Report
	ginkgo.ReportAfterSuite("skips", func(r types.Report) { report = r })
	suite, reporter := ginkgo.GinkgoConfiguration()
	reporter.Succinct, reporter.NoColor = true, true
	if !ginkgo.RunSpecs(t, "csi.v1", suite, reporter) {
		t.Error("specs failed")
	}
	for _, k := range kinds {
		if !slices.ContainsFunc(report.SpecReports, func(spec types.SpecReport) bool {
			return strings.HasPrefix(spec.FullText(), k.Name+": ") && spec.State.Is(types.SpecStatePassed)
		}) {
			t.Errorf("%s: no spec ran", k.Name)
		}
		for _, text := range k.unexpected(report.SpecReports) {
			t.Error(text)
		}
	}
}

// unexpected returns the differences between the actual and expected skips.
func (k Kind) unexpected(specs types.SpecReports) []string {
	var faults []string
	used, expected := map[string]bool{}, map[string]string{}
	maps.Copy(expected, k.Skips)
	maps.Copy(expected, k.Omits)
	for _, spec := range specs {
		name, mine := strings.CutPrefix(spec.FullText(), k.Name+": ")
		if !mine || !spec.State.Is(types.SpecStateSkipped|types.SpecStatePending) {
			continue
		}
		known := !strings.Contains(name, k.Only)
		for part := range expected {
			if strings.Contains(name, part) {
				used[part], known = true, true
			}
		}
		if !known {
			faults = append(faults, fmt.Sprintf("%s: left out: %s: %s", k.Name, name, spec.Failure.Message))
		}
	}
	for part, why := range expected {
		if !used[part] && k.Only == "" {
			faults = append(faults, fmt.Sprintf("%s: %q (%s) is not left out any more: take it off the list", k.Name, part, why))
		}
	}
	return faults
}
