package client

import (
	"context"
	"fmt"
	"io"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

// OpenHosts returns the current hosts and pools of a router, for a command. The caller closes the set.
func OpenHosts(ctx context.Context, c config.Config, log logrus.FieldLogger) (*hosts.Set, error) {
	tlsSource, _, err := assemble.Identity(c)
	if err != nil {
		return nil, err
	}
	set, err := assemble.Hosts(c, tlsSource, log)
	if err == nil {
		set.Query(ctx)
	}
	return set, err
}

// CheckRouter returns the findings of a router and all its hosts.
func CheckRouter(ctx context.Context, c config.Config, log logrus.FieldLogger) []check.Finding {
	checker := check.New(c, run.New(log))
	set, err := OpenHosts(ctx, c, log)
	if err != nil {
		return checker.Directories(nil, err)
	}
	defer set.Close()
	problems, err := Problems(ctx, c)
	return check.AddRouterProblems(checker.Router(ctx, set), problems, err)
}

// openAndWarn is like OpenHosts, and names each host that does not answer. A command reports only
// the missing pools as errors, which would hide a standby.
func openAndWarn(ctx context.Context, c config.Config, log logrus.FieldLogger, warnings io.Writer) (*hosts.Set, error) {
	set, err := OpenHosts(ctx, c, log)
	if err != nil {
		return nil, err
	}
	for _, h := range set.Hosts() {
		if h.Err != nil && err == nil {
			_, err = fmt.Fprintf(warnings, "warning: the host at %s does not answer: run `tarn check`\n", h.Server)
		}
	}
	return set, err
}
