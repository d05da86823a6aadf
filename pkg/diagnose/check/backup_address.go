package check

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

var (
	// variablePattern matches the variables of shells, Kubernetes and templates, and placeholders such as <bucket>.
	variablePattern = lazy.Regexp(`\$[{(A-Za-z_]|\{\{|<[\w -]+>`)
	// s3Pattern matches the prefix, the server and the bucket, as restic's backend/s3/config.go reads them.
	s3Pattern = lazy.Regexp(`^s3:(https?://|//)?([^/]*)/?([^/]*)`)
)

// addressDoubts returns warnings about an address that is valid, but probably wrong. Each names its remedy.
func addressDoubts(h host, t config.BackupTarget, pools []config.Pool) (list []string) {
	if variablePattern().MatchString(t.Repository) {
		list = append(list, "the repository's address has a variable or a placeholder, which Tarn does not expand: write the value itself")
	}
	if m := s3Pattern().FindStringSubmatch(t.Repository); m != nil {
		// Other tools write s3://BUCKET/PATH and s3://BUCKET@REGION/.
		if prefix, server, bucket := m[1], m[2], m[3]; server == "" || bucket == "" || strings.Contains(server, "@") || prefix == "//" && !strings.ContainsAny(server, ".:") {
			list = append(list, "restic expects a server and then a bucket in the repository's address: write it like s3:https://s3.us-east-1.amazonaws.com/BUCKET")
		}
	}
	if dir := strings.TrimPrefix(t.Repository, "local:"); filepath.IsAbs(dir) && len(pools) > 0 {
		switch zpool, err := h.zpoolAt(dir); {
		case err != nil:
			list = append(list, fmt.Sprintf("cannot find the filesystem of the repository (%v): make sure that it is outside the pools", err))
		case slices.ContainsFunc(pools, func(p config.Pool) bool { return zpoolOf(p) == zpool }):
			list = append(list, fmt.Sprintf("the repository is in the ZFS pool %s, so it can fill that pool and is lost with it: use other disks or another machine for the backups of that pool", zpool))
		}
	}
	return list
}

// zpoolAt returns the ZFS pool that holds a directory or would hold it, or "". Unlike the other methods
// of host, it can block on the directory's filesystem.
func (h host) zpoolAt(dir string) (string, error) {
	table, err := h.mounts()
	if err != nil {
		return "", err
	}
	return zfs.PoolAt(table, resolveExisting(filepath.Clean(dir))), nil
}

// resolveExisting resolves the symbolic links in the part of an absolute path that exists.
func resolveExisting(path string) string {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if path == "/" {
		return path
	}
	return filepath.Join(resolveExisting(filepath.Dir(path)), filepath.Base(path))
}
