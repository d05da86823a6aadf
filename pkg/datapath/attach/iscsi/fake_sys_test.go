package iscsi

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// open creates the sysfs entries of a login: a SCSI host, a session and, if the target
// exposes one, a disk. It returns the number of the session.
func (w world) open(iqn, initiator string, s server) int {
	n := 1
	for ; w.get(fmt.Sprintf("sys/class/iscsi_session/session%d/targetname", n)) != ""; n++ {
	}
	session := fmt.Sprintf("session%d", n)
	base := fmt.Sprintf("sys/devices/platform/host%d/%s", n, session)
	w.set(base+"/iscsi_session/"+session+"/targetname", iqn+"\n")
	w.set(base+"/iscsi_session/"+session+"/state", loggedIn+"\n")
	w.set(base+"/iscsi_session/"+session+"/initiatorname", initiator+"\n")
	w.link("../../../"+session, base+"/iscsi_session/"+session+"/device")
	w.link("../../devices/platform/"+fmt.Sprintf("host%d/%s/iscsi_session/%s", n, session, session), "sys/class/iscsi_session/"+session)
	w.set(fmt.Sprintf("sys/class/scsi_host/host%d/scan", n), "")
	if !s.NoDisk {
		w.disk(n, 1, s.Serial)
	}
	return n
}

// disk creates a session's disk at a LUN and returns its name.
func (w world) disk(n, lun int, serial string) string {
	minor := 16 * (10*n + lun)
	name := fmt.Sprintf("sd%c%c", 'a'+n, 'a'+lun)
	scsi := fmt.Sprintf("devices/platform/host%d/session%d/target%d:0:0/%d:0:0:%d", n, n, n, n, lun)
	w.set("sys/"+scsi+"/vpd_pg80", "\x00\x80\x00\x20"+serial)
	w.set("sys/"+scsi+"/rescan", "")
	w.set("sys/"+scsi+"/state", "running\n")
	w.block(scsi+"/block/"+name, name, 8, minor)
	w.link("../..", "sys/"+scsi+"/block/"+name+"/device")
	w.set("sys/block/"+name+"/stat", "       0        0        0        0\n")
	return name
}

// block creates a block device at a path in the fake sysfs.
func (w world) block(place, name string, major, minor int) {
	number := fmt.Sprintf("%d:%d", major, minor)
	w.set("sys/"+place+"/dev", number+"\n")
	w.set("sys/"+place+"/size", "2048\n")
	w.mkdir("sys/" + place + "/holders")
	w.mkdir("sys/" + place + "/slaves")
	for _, class := range []string{"block", "class/block"} {
		w.link(w.path("sys/"+place), "sys/"+class+"/"+name)
	}
	w.link(w.path("sys/"+place), "sys/dev/block/"+number)
	w.set("dev/"+name, number)
}

// dm creates a device-mapper device on top of slaves.
func (w world) dm(minor int, name, uuid string, slaves ...string) string {
	dm := fmt.Sprintf("dm-%d", minor)
	w.block("devices/virtual/block/"+dm, dm, 253, minor)
	w.set("sys/block/"+dm+"/dm/name", name+"\n")
	w.set("sys/block/"+dm+"/dm/uuid", uuid+"\n")
	w.set("sys/block/"+dm+"/dm/suspended", "0\n")
	for _, s := range slaves {
		w.link(w.path("sys/block/"+s), "sys/block/"+dm+"/slaves/"+s)
		w.link(w.path("sys/block/"+dm), "sys/block/"+s+"/holders/"+dm)
	}
	return dm
}

func (w world) undm(dm string) {
	slaves, err := os.ReadDir(w.path("sys/block/" + dm + "/slaves"))
	must(err)
	for _, s := range slaves {
		w.remove("sys/block/" + s.Name() + "/holders/" + dm)
	}
	w.unblock(dm)
}

// unblock removes a block device and the links to it.
func (w world) unblock(name string) {
	number := strings.TrimSpace(w.get("sys/block/" + name + "/dev"))
	real, err := filepath.EvalSymlinks(w.path("sys/block/" + name))
	must(err)
	for _, link := range []string{"sys/block/" + name, "sys/class/block/" + name, "sys/dev/block/" + number, "dev/" + name} {
		w.remove(link)
	}
	must(os.RemoveAll(real))
}

// close removes a session. Like the kernel, it does not check whether the disk is in use.
func (w world) close(session string) {
	disks, err := filepath.Glob(w.path("sys/class/iscsi_session/" + session + "/device/target*/*/block/*"))
	must(err)
	for _, d := range disks {
		w.unblock(filepath.Base(d))
	}
	host := strings.TrimPrefix(session, "session")
	w.remove("sys/class/iscsi_session/" + session)
	w.remove("sys/devices/platform/host" + host)
}

// fakeCalls starts a fake tool for each system call, so that the calls are logged and can hang.
type fakeCalls struct{ run *run.Runner }

func (c fakeCalls) Write(ctx context.Context, path, text string) error {
	_, err := c.run.Run(ctx, run.Cmd{Tool: "write", Args: []string{path}, Stdin: []byte(text)})
	return err
}

func (c fakeCalls) Flush(ctx context.Context, device string) error {
	_, err := c.run.Run(ctx, run.Cmd{Tool: "flush", Args: []string{device}})
	return err
}

// fakeWrite simulates the kernel's response to sysfs writes.
func fakeWrite(w world, args []string) int {
	if _, err := os.Stat(args[0]); err != nil {
		return complain(1, "%v", err)
	}
	text := make([]byte, 64)
	n, _ := os.Stdin.Read(text)
	dir := filepath.Dir(args[0])
	switch filepath.Base(args[0]) {
	case "rescan":
		if fresh, err := os.ReadFile(w.path("fresh vpd")); err == nil {
			must(os.WriteFile(dir+"/vpd_pg80", fresh, 0o600))
		}
	case "scan":
		if string(text[:n]) != "- - 1" {
			return complain(1, "invalid argument")
		}
		var host int
		fmt.Sscanf(filepath.Base(dir), "host%d", &host)
		w.disk(host, 1, testSerial)
	default:
		return complain(1, "permission denied")
	}
	return 0
}

func fakeFlush(w world, args []string) int {
	if _, err := os.Stat(args[0]); err != nil || w.mode("flush") != "" {
		return complain(1, "cannot open %s: %s", args[0], w.mode("flush"))
	}
	return 0
}

func fakeMultipath(w world, args []string) int {
	if len(args) == 2 && (args[0] == "-a" || args[0] == "-w") {
		w.set("multipath/wwids", map[string]string{"-a": "/", "-w": "#"}[args[0]]+args[1]+"/\n")
		return 0
	}
	if len(args) != 2 || args[0] != "-f" {
		return complain(1, "multipath: bad usage")
	}
	names, err := filepath.Glob(w.path("sys/block/dm-*/dm/name"))
	must(err)
	for _, path := range names {
		if b, _ := os.ReadFile(path); strings.TrimSpace(string(b)) != args[1] {
			continue
		}
		switch w.mode("multipath") {
		case "":
		case "delegated": // 0.9.8 and later
			fmt.Println("map or partition in use")
			return 1
		case "busy": // opened after multipath's own check
			return complain(1, "device-mapper: remove ioctl on %s  failed: Device or resource busy", args[1])
		default:
			return complain(1, "%s: map in use", args[1])
		}
		w.undm(filepath.Base(filepath.Dir(filepath.Dir(path))))
		return 0
	}
	return complain(1, "multipath: %s is not a multipath device", args[1])
}

// fakeDmsetup removes a mapping that nobody has open.
func fakeDmsetup(w world, args []string) int {
	if len(args) != 3 || args[0] != "remove" || args[1] != "--retry" {
		return complain(2, "bad usage")
	}
	names, err := filepath.Glob(w.path("sys/block/*/dm/name"))
	must(err)
	for _, path := range names {
		dm := filepath.Base(filepath.Dir(filepath.Dir(path)))
		if strings.TrimSpace(w.get("sys/block/"+dm+"/dm/name")) != args[2] {
			continue
		}
		if w.mode("claimed "+dm) != "" {
			return complain(1, "device-mapper: remove ioctl on %s  failed: Device or resource busy", args[2])
		}
		w.undm(dm)
		return 0
	}
	return complain(1, "Device %s not found", args[2])
}

func fakeMultipathd(w world, args []string) int {
	if answer := w.answerForPaths(args); answer != "" {
		fmt.Println(answer)
		return 0
	}
	if strings.Join(args, " ") == "show paths raw format %d %m" {
		fmt.Print(w.get("paths"))
		return 0
	}
	if len(args) != 3 || args[0] != "resize" && args[0] != "reload" && args[0] != "disablequeueing" || args[1] != "map" {
		return complain(1, "multipathd: bad usage")
	}
	if w.mode("multipathd") != "" {
		fmt.Println("fail")
		return 0
	}
	fmt.Println("ok")
	return 0
}

func fakeModprobe(w world, args []string) int {
	if strings.Join(args, " ") != "--dry-run --quiet iscsi_tcp" || w.mode("modprobe") != "" {
		return 1
	}
	return 0
}

func fixedMounts(infos []mount.Info) func(context.Context) ([]mount.Info, error) {
	return func(context.Context) ([]mount.Info, error) { return infos, nil }
}
