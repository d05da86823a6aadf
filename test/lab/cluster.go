//go:build vm

package lab

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// Cluster is a workload whose machines follow the manual. First and Second always name the same hosts, while
// Storage and Standby swap when the pool moves.
type Cluster struct {
	Workload
	Dir           string
	First, Second *Guest
	Page          markdown.Doc
	// EmptyRoot is the root disk of a new machine.
	EmptyRoot string
	// names adapts the page's examples to the guests.
	names   *strings.Replacer
	hasDRBD bool
	// Installer is the script that prepares a new machine.
	Installer string
}

// ClusterOf returns a cluster that follows no page.
func ClusterOf(m *Trio) *Cluster { return &Cluster{Workload: Workload{Trio: m}, Dir: m.T.TempDir()} }

// AddressOf returns the first address of a machine.
func (c *Cluster) AddressOf(g *Guest) string {
	return map[*Guest]string{c.First: StorageAddress, c.Second: SecondAddress, c.Node: NodeAddress}[g]
}

// OnEach runs a script on several guests at once.
func (c *Cluster) OnEach(script string, guests ...*Guest) {
	c.T.Helper()
	results := make(chan error)
	for _, g := range guests {
		go func() {
			_, err := g.Try(script)
			if err != nil {
				err = fmt.Errorf("%s: %w", g.Name, err)
			}
			results <- err
		}()
	}
	var err error
	for range guests {
		err = errors.Join(err, <-results)
	}
	if err != nil {
		c.T.Fatal(err)
	}
}

// Number parses the output of a script.
func (c *Cluster) Number(text string) float64 {
	c.T.Helper()
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		c.T.Fatal(err)
	}
	return n
}

// Scenario is a subtest that leaves the cluster ready for the next one.
type Scenario struct {
	name string
	run  func()
}

// NewScenario returns a scenario. Its name must be a literal, because a test of hack/qualify looks for it in the plan.
func NewScenario(name string, run func()) Scenario { return Scenario{name, run} }

// PlayScenarios runs setUp and then each scenario as a subtest. After a failure, it logs the machines' state and stops.
func (c *Cluster) PlayScenarios(setUp func(), scenarios ...Scenario) {
	t := c.T
	inspect := func(t *testing.T) {
		if t.Failed() {
			c.diagnose()
			c.keepGuests()
			c.logLastBoots()
		}
	}
	func() {
		defer inspect(t)
		setUp()
	}()
	for _, part := range scenarios {
		if !t.Run(part.name, func(t *testing.T) {
			c.T, c.Storage.T, c.Standby.T, c.Node.T = t, t, t, t
			defer inspect(t)
			part.run()
		}) {
			return // later scenarios would inherit the failure
		}
	}
}
