package kubectl

import (
	"os/exec"
	"syscall"
)

// startShielded starts a new process group, which ignores Ctrl-C but keeps the console.
func (c *Client) startShielded(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: syscall.CREATE_NEW_PROCESS_GROUP}
	return cmd.Start()
}
