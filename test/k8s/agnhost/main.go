//go:build suite

// Command agnhost stands in for Kubernetes' test program of that name. It has only the commands that the storage specs use,
// because the whole program starts slowly on an emulated CPU.
package main

import (
	"os"

	"github.com/spf13/cobra"
	"k8s.io/kubernetes/test/images/agnhost/mounttest"
	"k8s.io/kubernetes/test/images/agnhost/pause"
)

func main() {
	root := &cobra.Command{Use: "agnhost"}
	root.AddCommand(mounttest.CmdMounttest, pause.CmdPause)
	if root.Execute() != nil {
		os.Exit(1) // cobra has printed the error
	}
}
