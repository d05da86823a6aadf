//go:build unix

package kubectl

import (
	"os"
	"os/exec"
	"os/signal"
)

// startShielded lets the child inherit an ignored SIGINT. A process group of its own would also protect it,
// but a credential plugin in that group could not read from the terminal.
func (c *Client) startShielded(cmd *exec.Cmd) error {
	signal.Ignore(os.Interrupt)
	defer signal.Notify(c.Interrupts, os.Interrupt)
	return cmd.Start()
}
