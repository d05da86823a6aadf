package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const unpackedFiles = 100

// prepareUnpack creates an empty directory. The work fills it with small files and sets their
// attributes as tar(1) does, and then syncs the filesystem once.
func prepareUnpack(context.Context) (func() error, error) {
	content := make([]byte, 8<<10)
	if _, err := rand.NewChaCha8([32]byte{}).Read(content); err != nil {
		return nil, err
	}
	name, err := os.MkdirTemp(mountPoint, "unpack")
	if err != nil {
		return nil, err
	}
	dir, err := os.Open(name)
	return func() error {
		for i := range unpackedFiles {
			if err := unpackFile(fmt.Sprintf("%s/%d", name, i), content[:len(content)*(i+1)/unpackedFiles]); err != nil {
				return err
			}
		}
		return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
	}, err
}

func unpackFile(name string, content []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)), f.Chown(0, 0), f.Chmod(0o644), f.Close())
}
