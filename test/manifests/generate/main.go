// Command generate writes the files below deploy/kubernetes that derive from the chart.
package main

import (
	"log"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

func main() {
	files, err := render.Generate()
	if err != nil {
		log.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(render.Manifests(), name), text, 0o644); err != nil { //nolint:gosec // a source file
			log.Fatal(err)
		}
	}
}
