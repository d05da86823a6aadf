//go:build suite

// Command suite holds the "External Storage" specs of Kubernetes' test/e2e, unchanged, and takes the flags of e2e.test. It omits
// the other specs, which would take several times longer to compile.
package main

import (
	"flag"
	"os"

	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"
	"k8s.io/kubernetes/test/e2e/framework"
	"k8s.io/kubernetes/test/e2e/framework/config"
	"k8s.io/kubernetes/test/e2e/framework/testfiles"
	_ "k8s.io/kubernetes/test/e2e/storage/external" // defines the specs for each -storage.testdriver
	manifests "k8s.io/kubernetes/test/e2e/testing-manifests"

	// These packages add the framework's hooks that run around each spec.
	_ "k8s.io/kubernetes/test/e2e/framework/debug/init"
	_ "k8s.io/kubernetes/test/e2e/framework/metrics/init"
	_ "k8s.io/kubernetes/test/e2e/framework/node/init"
)

// noTest takes the place of testing.T. RunSpecs also returns the result.
type noTest struct{}

func (noTest) Fail() {}

func main() {
	config.CopyFlags(config.Flags, flag.CommandLine)
	framework.RegisterCommonFlags(flag.CommandLine)
	framework.RegisterClusterFlags(flag.CommandLine)
	flag.Parse()
	testfiles.AddFileSource(manifests.GetE2ETestingManifestsFS())
	framework.AfterReadingAllFlags(&framework.TestContext)
	gomega.RegisterFailHandler(framework.Fail)
	suite, reporter := framework.CreateGinkgoConfig()
	if !ginkgo.RunSpecs(noTest{}, "External Storage", suite, reporter) {
		os.Exit(1)
	}
}
