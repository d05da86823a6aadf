//go:build guest

package nvmet_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/nosignal"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// node is a plain connection of the kernel's NVMe host, without the guards of Tarn's nodes.
type node struct {
	t                *testing.T
	controller, disk string
}

func (h *host) dial(v export.Volume, name, options string) (*node, error) {
	fabrics, err := os.OpenFile("/dev/nvme-fabrics", os.O_RDWR, 0)
	must(h.t, err)
	defer fabrics.Close()
	if err := nosignal.Do(func() error {
		_, err := fmt.Fprintf(fabrics, "transport=tcp,traddr=%s,trsvcid=%d,nqn=%s,hostnqn=%s,hostid=%s-0000-4000-8000-%012x,ctrl_loss_tmo=-1,reconnect_delay=1,keep_alive_tmo=120%s",
			portal.Addr(), portal.Port(), h.Naming.Subsystem(v.UUID, name, 0).NQN, h.Naming.Subsystem(v.UUID, name, 0).Host(), v.UUID[:8], name[0], options)
		return err
	}); err != nil {
		return nil, err
	}
	var instance int
	_, err = fmt.Fscanf(fabrics, "instance=%d,", &instance)
	n := &node{t: h.t, controller: fmt.Sprint("/sys/class/nvme/nvme", instance)}
	h.t.Cleanup(n.disconnect)
	return n, err
}

// connect waits for the disk, and until udev has read it.
func (h *host) connect(v export.Volume, name, options string) *node {
	h.t.Helper()
	n, err := h.dial(v, name, options)
	must(h.t, err)
	poll.Until(h.t, "the disk", func() bool {
		files, _ := filepath.Glob("/sys/class/nvme-subsystem/*/nvme*n*/uuid")
		for _, file := range files {
			if strings.ReplaceAll(attribute(file), "-", "") == v.UUID {
				n.disk = filepath.Base(filepath.Dir(file))
			}
		}
		return n.disk != "" && n.transfer(unix.Pread, 0, make([]byte, 4096)) == nil
	})
	realhost.Sh(h.t, "udevadm", "settle")
	return n
}

// attribute returns "" for a missing file.
func attribute(file string) string {
	content, _ := os.ReadFile(file)
	return strings.TrimSpace(string(content))
}

func (n *node) state() string { return attribute(n.controller + "/state") }

func (n *node) await(state string) {
	n.t.Helper()
	poll.Until(n.t, "the state "+state, func() bool { return n.state() == state })
}

func (n *node) disconnect() {
	if n.state() != "" {
		os.WriteFile(n.controller+"/delete_controller", []byte("1"), 0) // the kernel may be deleting it too
		n.await("")
	}
	n.controller = ""
}

// transfer reads or writes past the page cache. Go aligns buffers of whole pages.
func (n *node) transfer(call func(int, []byte, int64) (int, error), offset int64, data []byte) error {
	fd, err := unix.Open("/dev/"+n.disk, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	done, err := call(fd, data, offset)
	if err == nil && done < len(data) {
		return io.ErrUnexpectedEOF
	}
	return err
}

func (n *node) write(offset int64, fill byte) error {
	return n.transfer(unix.Pwrite, offset, bytes.Repeat([]byte{fill}, 4096))
}

func (n *node) want(offset int64, fill byte) {
	n.t.Helper()
	data := make([]byte, 4096)
	if err := n.transfer(unix.Pread, offset, data); err != nil || bytes.Count(data, []byte{fill}) != len(data) {
		n.t.Fatalf("offset %d has %q, %v; want %q", offset, data[:8], err, fill)
	}
}

func (n *node) wantLimit() {
	n.t.Helper()
	if got := attribute("/sys/block/" + n.disk + "/queue/optimal_io_size"); got != fmt.Sprint(1<<20) {
		n.t.Errorf("the optimal size of a request is %s", got)
	}
}
