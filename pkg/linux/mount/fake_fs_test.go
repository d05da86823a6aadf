package mount

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// fakeDisk stands in for the diskio child on a blank disk with a fault.
// disk.mode is "fail at N" for a medium error, "short" for missing bytes, or "silent".
// If disk.header is set, the disk's header has data.
func fakeDisk(w fakeTools, args []string) int {
	sample, regions := diskio.Sample{NonZero: w.get("disk.header") != ""}, args[3:]
	if sample.NonZero && args[0] == "peek" {
		regions = regions[:1]
	}
	for _, region := range regions {
		var offset, length int64
		if _, err := fmt.Sscanf(region, "%d+%d", &offset, &length); err != nil {
			return complain(1, "%v", err)
		}
		if at, ok := strings.CutPrefix(w.mode("disk"), "fail at "); ok {
			if n, _ := strconv.ParseInt(at, 10, 64); offset+length > n {
				return complain(1, "input/output error")
			}
		}
		if w.mode("disk") == "short" {
			length /= 2
		}
		sample.Bytes += length
	}
	if w.mode("disk") != "silent" {
		os.Stdout.Write(sample.Encode())
	}
	return 0
}

// fakeBlkid reports an ext4 filesystem if the file contains "ext4". Like blkid, it exits
// with 2 for both blank and unreadable devices.
func fakeBlkid(w fakeTools, args []string) int {
	if !slices.Contains(args, "-p") || !slices.Contains(args, "export") {
		return complain(4, "blkid: bad usage")
	}
	switch mode := w.mode("blkid"); {
	case mode == "2", mode == "4", mode == "8":
		n, _ := strconv.Atoi(mode)
		return n
	case mode != "":
		os.Stdout.WriteString(mode)
		return 0
	}
	content, err := os.ReadFile(args[len(args)-1])
	if err != nil || !bytes.Contains(content, []byte("ext4")) {
		return 2
	}
	os.Stdout.WriteString("DEVNAME=x\nUUID=1\nBLOCK_SIZE=4096\nTYPE=ext4\nUSAGE=filesystem\n")
	return 0
}

// fakeMkfs writes a signature. Like the real tools, it overwrites existing data, except for
// mkfs.xfs without -f.
func fakeMkfs(w fakeTools, args []string) int {
	if w.mode("mkfs") != "" {
		return complain(1, "mkfs: %s", w.mode("mkfs"))
	}
	if len(args) == 0 {
		return complain(1, "no device name given in argument list\nUsage: mkfs.xfs\n%s", w.get("usage"))
	}
	if name := w.get("unknown option"); name != "" && strings.Contains(strings.Join(args, " "), name) {
		return complain(1, "\nBad option(s) specified: %s", name)
	}
	if name := w.get("unknown feature"); name != "" && strings.Contains(strings.Join(args, " "), name) {
		return complain(1, "Invalid filesystem option set: %s", name)
	}
	if len(args) < 2 || args[len(args)-2] != "--" {
		return complain(1, "mkfs: the device must not be taken for an option")
	}
	f, err := os.OpenFile(args[len(args)-1], os.O_WRONLY, 0)
	if err != nil {
		return complain(1, "mkfs: %v", err)
	}
	defer f.Close()
	f.WriteAt([]byte("ext4"), 1080)
	return 0
}

func fakeE2fsck(w fakeTools, args []string) int {
	if len(args) != 2 || args[0] != "-p" {
		return complain(16, "Usage: e2fsck")
	}
	if w.mode("e2fsck") == "unreadable" {
		return complain(8, "e2fsck: Input/output error while trying to open %s", args[1])
	}
	os.Stdout.WriteString("x: clean\nx: UNEXPECTED INCONSISTENCY; RUN fsck MANUALLY.\n")
	n, _ := strconv.Atoi(w.mode("e2fsck"))
	return n
}

func fakeResize2fs(w fakeTools, args []string) int {
	switch w.mode("resize2fs") {
	case "full":
		return complain(0, "The filesystem is already 262144 (4k) blocks long.  Nothing to do!")
	case "fail":
		return complain(1, "resize2fs: Input/output error")
	default:
		w.add("blocks", "more")
	}
	return 0
}
