package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
)

// archive returns a tar file with a fixed order, owner and time.
func (r *release) archive(content files, mode int64) ([]byte, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, name := range content.names() {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(content[name])), ModTime: r.time}); err != nil {
			return nil, err
		}
		if _, err := w.Write(content[name]); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return b.Bytes(), err
}

func compress(content []byte) ([]byte, error) {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression) // as the Debian policy requires for documentation
	if err != nil {
		return nil, err
	}
	_, err = w.Write(content)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}
