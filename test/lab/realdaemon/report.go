package realdaemon

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"strings"
)

// UnpackReport returns the files of an archive of `tarn report`, by their names below its directory.
func UnpackReport(r io.Reader) (map[string]string, error) {
	plain, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for archive := tar.NewReader(plain); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
		_, name, _ := strings.Cut(header.Name, "/")
		files[name] = string(content)
	}
}
