package viewer

import (
	"html"
	"os"
	"path/filepath"
)

// WriteLauncher writes a page into dir that leads to the URL from Serve, and returns its path. Start a browser with
// that file, because other users can read the browser's arguments, and the URL grants access.
func WriteLauncher(dir, url string) (string, error) {
	file := filepath.Join(dir, "tarn.html")
	return file, os.WriteFile(file, []byte(`<!DOCTYPE html><meta http-equiv="refresh" content="0;url=`+html.EscapeString(url)+`">`), 0o600)
}
