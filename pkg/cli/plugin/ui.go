package plugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/survey"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/viewer"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

func (c *call) serveUI(ctx context.Context) error {
	port, err := strconv.ParseUint(cmp.Or(c.flag("port"), "0"), 10, 16)
	if err != nil {
		return fmt.Errorf("--port is %q; it must be a number up to 65535", c.flag("port"))
	}
	if err := c.connect(ctx); err != nil {
		return c.referToStatus(err)
	}
	dir, err := os.MkdirTemp("", "kubectl-tarn-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // its URL expires now
	// The side that ends first provides the cause.
	serving, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	local, pod := net.Pipe()
	closed := make(chan error, 1)
	go func() {
		stop(c.runTarn(serving, podexec.Streams{In: pod, Out: pod}))
		closed <- pod.Close()
	}()
	viewErr := viewer.Serve(serving, local, int(port), func(url string) {
		if _, err := fmt.Fprintln(os.Stdout, url); err != nil {
			stop(err)
		}
		c.note("serving the page until you press Ctrl-C")
		if !c.isOn("no-browser") && install.TerminalOf(os.Stdout) != nil {
			go c.openBrowser(dir, url)
		}
	}, c.addSurvey)
	stop(viewErr)
	if err := errors.Join(local.Close(), <-closed); err != nil || ctx.Err() != nil {
		return err
	}
	if cause := context.Cause(serving); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return cmp.Or(viewErr, errors.New("the pod has stopped serving the page: repeat the command"))
}

// referToStatus extends the error of a page that no pod can serve.
func (c *call) referToStatus(err error) error {
	if c.installation == nil || c.target != nil {
		return err
	}
	return fmt.Errorf("%w\n`kubectl tarn status` needs no running pod, and names the cause", err)
}

// addSurvey adds the problems of the nodes and the pods to the status page, because the daemon cannot read them.
func (c *call) addSurvey(ctx context.Context, path string, body []byte) []byte {
	if path != "/" {
		return body
	}
	return survey.Repeat(ctx, c.kube, c.installation).AddToPage(body)
}

// openBrowser can last as long as the browser does, so nothing waits for it.
func (c *call) openBrowser(dir, url string) {
	file, err := viewer.WriteLauncher(dir, url)
	argv := []string{"xdg-open", file}
	switch runtime.GOOS {
	case "darwin":
		argv = []string{"open", file}
	case "windows":
		argv = []string{"rundll32", "url.dll,FileProtocolHandler", file}
	}
	if err == nil {
		err = exec.Command(argv[0], argv[1:]...).Run() //nolint:forbidigo // pkg/base/run needs Linux
	}
	if err != nil {
		c.note(fmt.Sprintf("cannot start a browser: %v: open the URL yourself", err))
	}
}
