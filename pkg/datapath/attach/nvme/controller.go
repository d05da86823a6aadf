package nvme

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
)

var (
	controllerName = regexp.MustCompile(`^nvme\d+$`)
	// pathName matches a controller's hidden device. Without its middle part, it is the name of the disk.
	pathName = regexp.MustCompile(`^(nvme\d+)c\d+(n\d+)$`)
)

// controller is the state of a connection to a subsystem (drivers/nvme/host/sysfs.c).
type controller struct {
	name, dir, nqn, id, state string
	portal                    netip.AddrPort
	isSpare                   bool
	// disk is the name of the subsystem's disk, or "" if this controller does not lead to it.
	disk string
}

func (c controller) isLive() bool { return c.state == "live" }
func (c controller) works() bool  { return c.isLive() && c.disk != "" }
func (c controller) isEnding() bool {
	return c.state == "dead" || strings.HasPrefix(c.state, "deleting")
}

// checkExists returns an error for which isGone is true if the controller has been deleted.
func (c controller) checkExists() error {
	nqn, err := attribute(c.dir, "subsysnqn")
	if err == nil && nqn != c.nqn {
		return fs.ErrNotExist
	}
	return err
}

type controllers []controller

func (all controllers) where(matches func(controller) bool) controllers {
	return slices.DeleteFunc(slices.Clone(all), func(c controller) bool { return !matches(c) })
}

func (all controllers) at(portal netip.AddrPort) controllers {
	return all.where(func(c controller) bool { return c.portal == portal })
}

func (all controllers) work() bool { return slices.ContainsFunc(all, controller.works) }

func (all controllers) disk() string {
	for _, c := range all {
		if c.disk != "" {
			return c.disk
		}
	}
	return ""
}

// subsystems returns the directories of all subsystems, by NQN.
func (a *Attacher) subsystems() (map[string]string, error) {
	class := filepath.Join(a.host.Sys, "class/nvme-subsystem")
	names, err := listDir(class)
	found := map[string]string{}
	for _, name := range names {
		dir := filepath.Join(class, name)
		if nqn, err := attribute(dir, "subsysnqn"); err == nil {
			found[nqn] = dir
		} else if !isGone(err) {
			return nil, err
		}
	}
	return found, err
}

// subsystem returns the directory of a subsystem, or "".
func (a *Attacher) subsystem(nqn string) (string, error) {
	if dir, ok := a.directories.Load(nqn); ok {
		if found, err := attribute(dir.(string), "subsysnqn"); err == nil && found == nqn {
			return dir.(string), nil
		}
		a.directories.Delete(nqn)
	}
	all, err := a.subsystems()
	if dir, ok := all[nqn]; ok {
		a.directories.Store(nqn, dir)
	}
	return all[nqn], err
}

func (a *Attacher) controllers(nqn string) (all controllers, err error) {
	dir, err := a.subsystem(nqn)
	if dir == "" {
		return nil, err
	}
	names, err := listDir(dir)
	for _, name := range names {
		if !controllerName.MatchString(name) {
			continue
		}
		if c, err := a.controller(nqn, name); err == nil {
			all = append(all, c)
		} else if !isGone(err) {
			return nil, err
		}
	}
	return all, err
}

func (a *Attacher) controller(nqn, name string) (c controller, err error) {
	c = controller{name: name, nqn: nqn, dir: filepath.Join(a.host.Sys, "class/nvme", name)}
	var address, delay string
	for file, value := range map[string]*string{"state": &c.state, "cntlid": &c.id, "address": &address, "reconnect_delay": &delay} {
		if *value, err = attribute(c.dir, file); err != nil {
			return c, err
		}
	}
	c.isSpare = delay == strconv.Itoa(spareDelaySeconds)
	entries, err := listDir(c.dir)
	for _, entry := range entries {
		if m := pathName.FindStringSubmatch(entry); m != nil {
			c.disk = m[1] + m[2]
		}
	}
	if err := errors.Join(err, c.checkExists()); err != nil {
		return c, err
	}
	c.portal, err = parseAddress(address)
	return c, err
}

// parseAddress reads the output of nvmf_get_address, such as "traddr=192.0.2.1,trsvcid=4420,src_addr=192.0.2.2".
func parseAddress(text string) (netip.AddrPort, error) {
	fields := parseOptions(text)
	portal, err := netip.ParseAddrPort(net.JoinHostPort(fields["traddr"], fields["trsvcid"]))
	if err != nil {
		return portal, fmt.Errorf("cannot parse the NVMe address %q: %w", text, err)
	}
	return portal, nil
}

func parseOptions(text string) map[string]string {
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(field, "=")
		fields[key] = value
	}
	return fields
}

// isGone reports whether an object of sysfs was removed before or during an access.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) }

func attribute(path ...string) (string, error) {
	content, err := smallfile.Read(filepath.Join(path...))
	return strings.TrimSpace(string(content)), err
}

func number(path ...string) (uint64, error) {
	text, err := attribute(path...)
	if err != nil {
		return 0, err
	}
	return strconv.ParseUint(text, 10, 64)
}

// listDir treats a missing directory as empty.
func listDir(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if isGone(err) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
