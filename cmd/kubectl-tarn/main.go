// Command kubectl-tarn is the kubectl plugin that operates Tarn from any computer.
package main

import (
	"os"
	_ "time/tzdata" // a minimal system has no zone files

	"github.com/tarn-csi/tarn/pkg/cli/plugin"
)

func main() { os.Exit(plugin.Main()) }
