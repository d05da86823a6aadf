package check

import (
	"context"
	"errors"
	"io/fs"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	lvmFilter = `add global_filter = [ "r|^/dev/zd|", "r|^/dev/zvol/|" ] to the section devices of /etc/lvm/lvm.conf`
	lvmRisk   = "this host may activate volume groups that nodes create inside their volumes"
)

// lvm checks that the host's LVM ignores zvols. If LVM scans a zvol, it activates any volume
// group that it finds there, and the zvol stays busy.
func (c *Checker) lvm(ctx context.Context, add func(...Finding)) {
	if held := c.lvmMappings(); len(held) > 0 {
		add(warn("lvm", "deactivate the volume group with vgchange --activate n, and "+lvmFilter, "has activated logical volumes inside zvols: %s", volume.ShortList(held)))
		return
	}
	add(c.judgeLVM(ctx, "lvm", func(conf lvmConfig, devices *string) Finding { return lvmFinding(conf, devices, c.zvolNames()) }))
}

// judgeLVM passes LVM's settings and the result of devicesFile to judge, if LVM is installed.
func (c *Checker) judgeLVM(ctx context.Context, name string, judge func(conf lvmConfig, devices *string) Finding) Finding {
	if _, err := c.lookPath("lvm"); err != nil {
		return ok(name, "is not installed")
	}
	conf := lvmConfig{}
	for _, file := range []string{"etc/lvm/lvm.conf", "etc/lvm/lvmlocal.conf"} { // later files override earlier files
		text, err := c.host.read(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fail(name, "see /"+file, "%v", err)
		}
		conf.parse(text)
	}
	used, err := c.devicesFile(ctx, conf)
	if err != nil {
		return fail(name, "see `lvmconfig --typeconfig full`", "cannot determine whether LVM uses a devices file: %v", err)
	}
	return judge(conf, used)
}

// lvmFinding reports whether LVM scans zvols. devices is the content of LVM's devices file, or
// nil if LVM does not use that file. Without a devices file, the filters in conf determine what
// LVM scans.
func lvmFinding(conf lvmConfig, devices *string, zvols []string) Finding {
	if devices != nil {
		if strings.Contains(*devices, "/dev/zd") || strings.Contains(*devices, "/dev/zvol") {
			return warn("lvm", "remove it with lvmdevices --deldev", "a zvol is in LVM's devices file, so %s", lvmRisk)
		}
		return ok("lvm", "uses a devices file, which has no zvol")
	}
	if key := conf.filterAgainst(zvols); key != "" {
		return ok("lvm", "%s excludes zvols", key)
	}
	return warn("lvm", lvmFilter, "scans zvols, so %s", lvmRisk)
}

// filterAgainst returns the setting that rejects the device with these names, or "".
func (l lvmConfig) filterAgainst(names []string) string {
	for _, key := range []string{"devices/global_filter", "devices/filter"} {
		if patterns, set := l[key]; set && !passesFilter(patterns, names) {
			return key
		}
	}
	return ""
}

// devicesFile returns the content of the devices file, or nil if LVM does not use it
// (lvmdevices(8)).
func (c *Checker) devicesFile(ctx context.Context, conf lvmConfig) (*string, error) {
	name := "system.devices"
	if v := conf["devices/devicesfile"]; len(v) > 0 && v[0] != "" {
		name = v[0]
	}
	text, err := c.host.read("etc/lvm/devices/" + name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	use := conf["devices/use_devicesfile"]
	if len(use) == 0 {
		// The default depends on the distribution.
		out, err := c.runTool(ctx, "lvmconfig", "--type", "default", "devices/use_devicesfile")
		if err != nil {
			return nil, err
		}
		_, value, _ := strings.Cut(strings.TrimSpace(out), "=")
		use = []string{value}
	}
	if use[0] != "1" {
		return nil, nil
	}
	return &text, nil
}

// zvolNames returns sample zvol device paths for testing LVM's filters.
func (c *Checker) zvolNames() []string {
	list := []string{"/dev/zd16"}
	for _, p := range c.cfg.Pools {
		list = append(list, zvolName(p))
	}
	return list
}

func zvolName(p config.Pool) string { return "/dev/zvol/" + p.Parent + "/pvc-1" }

// passesFilter reports whether an LVM filter accepts a device. A device has several path
// names, and each name is accepted or rejected by the first pattern that matches it. The
// device passes if any name is accepted or if no pattern matches (lvm.conf(5)).
func passesFilter(patterns, names []string) bool {
	rejected := false
	for _, name := range names {
		for _, p := range patterns {
			if len(p) < 3 {
				continue
			}
			last := strings.LastIndex(p, closingDelimiter(p[1:2]))
			if last < 2 {
				continue
			}
			re, err := regexp.Compile(p[2:last])
			if err != nil || !re.MatchString(name) {
				continue
			}
			if p[0] == 'a' {
				return true
			}
			rejected = true
			break
		}
	}
	return !rejected
}

// closingDelimiter returns the counterpart of a pattern's opening delimiter.
func closingDelimiter(open string) string {
	if i := strings.Index("([{", open); i >= 0 {
		return ")]}"[i : i+1]
	}
	return open
}

// lvmMappings lists the active logical volumes on top of zvols.
func (c *Checker) lvmMappings() []string {
	var list []string
	for _, holder := range c.host.glob("sys/block/zd*/holders/*") {
		if !blockdev.IsLogicalVolume(c.host.path(holder)) {
			continue
		}
		name, err := c.host.read(holder + "/dm/name")
		if err != nil {
			name = holder
		}
		list = append(list, strings.Split(holder, "/")[2]+" as "+name)
	}
	return list
}

// lvmConfig holds LVM settings by SECTION/KEY. A scalar is stored as a one-element list.
type lvmConfig map[string][]string

// parse merges the text of an lvm.conf(5) file into l. It skips malformed parts.
func (l lvmConfig) parse(text string) {
	var sections []string
	tokens := lvmTokens(text)
	for i := 0; i < len(tokens); i++ {
		switch {
		case tokens[i] == "}":
			if len(sections) > 0 {
				sections = sections[:len(sections)-1]
			}
		case i+1 < len(tokens) && tokens[i+1] == "{":
			sections = append(sections, tokens[i])
			i++
		case i+2 < len(tokens) && tokens[i+1] == "=":
			key := strings.Join(append(sections[:len(sections):len(sections)], tokens[i]), "/")
			var values []string
			if i += 2; tokens[i] == "[" {
				for i++; i < len(tokens) && tokens[i] != "]"; i++ {
					if tokens[i] != "," {
						values = append(values, strings.TrimPrefix(tokens[i], quoted))
					}
				}
			} else {
				values = []string{strings.TrimPrefix(tokens[i], quoted)}
			}
			l[key] = values
		}
	}
}

// quoted is a marker that the tokenizers prepend to quoted strings. It lets a parser
// distinguish the string "}" from a closing brace.
const quoted = "\x00"

// lvmTokens splits text into words, strings and punctuation, and drops comments.
func lvmTokens(text string) []string {
	var list []string
	for i := 0; i < len(text); {
		switch c := text[i]; {
		case c == '#':
			for i < len(text) && text[i] != '\n' {
				i++
			}
		case strings.IndexByte(" \t\r\n", c) >= 0:
			i++
		case strings.IndexByte("{}[]=,", c) >= 0:
			list = append(list, string(c))
			i++
		case c == '"':
			var b strings.Builder
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' && i+1 < len(text) {
					i++
				}
				b.WriteByte(text[i])
			}
			i++
			list = append(list, quoted+b.String())
		default:
			begin := i
			for i < len(text) && strings.IndexByte(" \t\r\n{}[]=,\"#", text[i]) < 0 {
				i++
			}
			list = append(list, text[begin:i])
		}
	}
	return list
}
