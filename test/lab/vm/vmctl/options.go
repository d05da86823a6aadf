package main

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// options holds the options of `run`.
type options struct {
	name     string
	suite    string // the Debian release of the image
	root     string // a persistent root disk, or ""
	daemon   bool
	shares   []string
	disks    []disk
	env      []string
	timeout  time.Duration
	memory   int
	cpus     int
	net      string // SOCKDIR:ID
	hostNet  bool
	forwards []netip.AddrPort
	services string
	tty      bool
	cached   bool
	slowTime bool
	coarse   bool
	emulate  bool
	command  []string

	mediumDelayMS int // the time that a persistent data disk takes to write 64 KiB
}

// disk is the backing file of a guest disk. Without a path, it is temporary.
type disk struct {
	path   string
	size   string
	shared bool // other guests may use the file at the same time
}

var (
	sizePattern = regexp.MustCompile(`^[0-9]+[KMGT]?$`)
	namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,30}$`)
	netPattern  = regexp.MustCompile(`^(.+):([` + netIDs + `])$`)
)

// netHost names the unprivileged network between the guest and the host.
const netHost = "host"

const defaultTimeout = 1800 * time.Second

// flags parses "--name value" and "--switch" up to "--" or the first positional argument.
func flags(args []string, switches map[string]func(), values map[string]func(string) error) (rest []string, err error) {
	for len(args) > 0 {
		arg := args[0]
		if arg == "--" {
			return args[1:], nil
		}
		if !strings.HasPrefix(arg, "-") {
			return args, nil
		}
		args = args[1:]
		if f, ok := switches[arg]; ok {
			f()
			continue
		}
		arg, value, inline := strings.Cut(arg, "=")
		f, ok := values[arg]
		if !ok {
			return nil, usage("unknown option %s", arg)
		}
		if !inline {
			if len(args) == 0 {
				return nil, usage("%s needs a value", arg)
			}
			value, args = args[0], args[1:]
		}
		if err := f(value); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func parseRun(args []string) (*options, error) {
	o := &options{suite: os.Getenv("TARN_IMAGE"), timeout: defaultTimeout, memory: 2048, cpus: 2, services: "zfs nfs iscsi lio"}
	if lease := os.Getenv("NFS_LEASE"); lease != "" { // for hack/vm/services
		o.env = []string{"NFS_LEASE=" + lease}
	}
	switches := map[string]func(){
		"--daemon":      func() { o.daemon = true },
		"--no-services": func() { o.services = "" },
		"--tty":         func() { o.tty = true },
		"--slow-time":   func() { o.slowTime = true },
		"--coarse-time": func() { o.coarse = true },
		"--emulate":     func() { o.emulate = true },
		"--cached":      func() { o.cached = true },
	}
	values := map[string]func(string) error{
		"--image":   func(v string) error { o.suite = v; return nil },
		"--root":    func(v string) (err error) { o.root, err = filepath.Abs(v); return err },
		"--share":   o.addShare,
		"--disk":    o.addDisk,
		"--env":     addEnv(&o.env),
		"--timeout": seconds(&o.timeout),
		"--memory":  number("--memory", &o.memory),
		"--cpus":    number("--cpus", &o.cpus),
		"--medium-delay": func(v string) (err error) {
			if o.mediumDelayMS, err = strconv.Atoi(v); err != nil || o.mediumDelayMS < 0 {
				return usage("--medium-delay %s: a number of milliseconds", v)
			}
			return nil
		},
		"--shared-disk": func(v string) error {
			err := o.addDisk(v)
			if err == nil {
				o.disks[len(o.disks)-1].shared = true
			}
			return err
		},
		"--name": func(v string) error {
			if !namePattern.MatchString(v) {
				return usage("--name %s: use a-z, 0-9 and -, 31 at most", v)
			}
			o.name = v
			return nil
		},
		"--net": func(v string) error {
			if v != netHost && !netPattern.MatchString(v) {
				return usage("--net %s: SOCKDIR:ID, with ID 1, 2 or 3, or host", v)
			}
			if v == netHost {
				o.hostNet = true
			} else {
				o.net = v
			}
			return nil
		},
		"--forward": func(v string) error {
			at, err := netip.ParseAddrPort(v)
			if err != nil {
				return usage("--forward %s: ADDRESS:PORT of the host", v)
			}
			o.hostNet, o.forwards = true, append(o.forwards, at)
			return nil
		},
	}
	var err error
	o.command, err = flags(args, switches, values)
	switch {
	case err != nil:
		return nil, err
	case o.daemon && o.name == "":
		return nil, usage("--daemon needs --name")
	case o.daemon && len(o.command) > 0:
		return nil, usage("--daemon takes no command: use hack/vm/exec")
	case !o.daemon && len(o.command) == 0:
		return nil, usage("no command: run [OPTION]... -- COMMAND [ARG]...")
	}
	return o, nil
}

func (o *options) addShare(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return usage("--share %s: no such folder", dir)
	}
	if strings.ContainsAny(dir, " \t\n:") {
		return usage("--share %s: a blank or colon in the name", dir)
	}
	for _, other := range o.shares {
		if filepath.Base(other) == filepath.Base(dir) {
			return usage("--share: two folders named %s", filepath.Base(dir))
		}
	}
	o.shares = append(o.shares, dir)
	return nil
}

func (o *options) addDisk(v string) error {
	if sizePattern.MatchString(v) {
		o.disks = append(o.disks, disk{size: v})
		return nil
	}
	if _, err := os.Stat(v); err == nil {
		o.disks = append(o.disks, disk{path: v})
		return nil
	}
	path, size, found := strings.Cut(v, ":")
	if !found || !sizePattern.MatchString(size) {
		return usage("--disk %s: no such file; SIZE, FILE or FILE:SIZE (made when missing)", v)
	}
	o.disks = append(o.disks, disk{path: path, size: size})
	return nil
}

func addEnv(env *[]string) func(string) error {
	return func(v string) error {
		if !strings.Contains(v, "=") {
			return usage("--env %s: KEY=VALUE", v)
		}
		*env = append(*env, v)
		return nil
	}
}

func seconds(d *time.Duration) func(string) error {
	return func(v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n <= 0 {
			return usage("--timeout %s: a number of seconds", v)
		}
		*d = time.Duration(n) * time.Second
		return nil
	}
}

func number(flag string, n *int) func(string) error {
	return func(v string) error {
		var err error
		if *n, err = strconv.Atoi(v); err != nil || *n <= 0 {
			return usage("%s %s: a number", flag, v)
		}
		return nil
	}
}

// bytes parses a size such as 512M.
func bytes(size string) (int64, error) {
	unit := int64(1)
	if i := strings.Index("KMGT", size[len(size)-1:]); i >= 0 {
		unit = 1 << (10 * (i + 1))
		size = size[:len(size)-1]
	}
	n, err := strconv.ParseInt(size, 10, 64)
	return n * unit, err
}
