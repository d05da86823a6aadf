package mount

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// These are the features of a new ext filesystem. A volume can move to any node, so the
// oldest supported node must be able to check and mount it. That node has Linux 5.10,
// e2fsprogs 1.46 and xfsprogs 5.10.
//
// The leading "none" turns off all default features from mke2fs.conf, so future releases
// cannot add any. mke2fs 1.43 and later know all the listed features.
const (
	ext3Features = "none,sparse_super,large_file,filetype,resize_inode,dir_index,ext_attr,has_journal"
	ext4Features = ext3Features + ",extent,huge_file,flex_bg,metadata_csum,64bit,dir_nlink,extra_isize"
)

// unknownExtFeature is the message that mke2fs prints for an unsupported feature
// (misc/mke2fs.c, edit_feature). After this message, mke2fs exits without writing to the
// device.
const unknownExtFeature = "Invalid filesystem option set"

// newXFSFeatures lists the XFS features that Tarn disables for compatibility with Linux
// 5.10. They must be listed individually, because mkfs.xfs has no option that turns off all
// defaults. The list follows mkfs/lts_5.10.conf in xfsprogs.
var newXFSFeatures = []struct{ flag, name string }{
	{"-m", "rmapbt"}, {"-m", "metadir"}, {"-i", "nrext64"}, {"-i", "exchange"}, {"-n", "parent"},
}

// featureArgs returns the mkfs arguments that restrict a new filesystem to features that all
// supported nodes can use.
func (f *Filesystems) featureArgs(ctx context.Context, fsType string) ([]string, error) {
	switch fsType {
	case "ext3":
		return []string{"-O", ext3Features}, nil
	case "ext4":
		return []string{"-O", ext4Features}, nil
	}
	// Run mkfs.xfs without arguments. It then exits with status 1 and prints a usage text, which
	// lists the supported features. Checking the version number would be less reliable, because
	// distributions backport features.
	_, err := f.run.Run(ctx, run.Cmd{Tool: "mkfs.xfs"})
	usage := run.Stderr(err)
	if err != nil && (run.ExitCode(err) < 0 || !strings.Contains(usage, "Usage:")) {
		return nil, err
	}
	var args []string
	for _, feature := range newXFSFeatures {
		if strings.Contains(usage, feature.name+"=") {
			args = append(args, feature.flag, feature.name+"=0")
		}
	}
	return args, nil
}
