package check

import (
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// lioVendor and lioProduct are the SCSI INQUIRY data of the kernel's iblock backstore.
// lioWWID is a sample WWID with the prefix of all LIO disks
// (spc_parse_naa_6h_vendor_specific in drivers/target/target_core_spc.c).
const (
	lioVendor  = "LIO-ORG"
	lioProduct = "IBLOCK"
	lioWWID    = "36001405aaaaaaaaaaaaaaaaaaaaaaaaa"
)

const multipathAdvice = "set find_multipaths strict in the section defaults of /etc/multipath.conf, then multipathd reconfigure"

// needsMultipathd reports whether a known pool or an attached iSCSI disk has several paths.
func (c *Checker) needsMultipathd() bool {
	for _, h := range c.cfg.Hosts {
		if slices.ContainsFunc(h.Pools, func(p config.HostPool) bool { return p.Multipath }) {
			return true
		}
	}
	return slices.ContainsFunc(c.cfg.Pools, func(p config.Pool) bool { return p.Multipath }) || len(c.host.glob("etc/multipath/conf.d/tarn-*.conf")) > 0
}

// multipath checks that multipathd can serve the pools with several paths. Without such pools, it checks
// whether multipathd creates maps for single-path disks. Such a map works, but is an unnecessary layer.
func (c *Checker) multipath() Finding {
	maps := c.multipathMaps()
	if !c.host.hasSocket("/multipathd") {
		if len(maps) > 0 {
			return warn("multipath", "systemctl start multipathd", "multipathd does not run, and its maps are in use: %s", volume.ShortList(maps))
		}
		if c.needsMultipathd() {
			return warn("multipath", c.host.distribution().Install("multipathd")+", and start multipathd", "multipathd does not run, so iSCSI volumes of pools with multipath cannot attach")
		}
		return ok("multipath", "multipathd does not run, and is not needed")
	}
	var conf section
	for _, file := range append([]string{"etc/multipath.conf"}, c.host.glob("etc/multipath/conf.d/*.conf")...) {
		if text, err := c.host.read(file); err == nil {
			conf.children = append(conf.children, parseMultipath(text).children...)
		}
	}
	return multipathFinding(conf, len(maps), c.needsMultipathd())
}

// multipathFinding evaluates the configuration of a running multipathd.
func multipathFinding(conf section, maps int, isNeeded bool) Finding {
	switch isExcluded := conf.matchesTarnDisks("blacklist") && !conf.matchesTarnDisks("blacklist_exceptions"); {
	case isNeeded && isExcluded:
		return warn("multipath", "add the disks to blacklist_exceptions in /etc/multipath.conf", "multipathd's blacklist excludes Tarn's disks, so iSCSI volumes of pools with multipath cannot attach")
	case isNeeded:
		return ok("multipath", "multipathd runs for the pools with multipath; %d maps of Tarn's disks", maps)
	case isExcluded:
		return ok("multipath", "multipathd runs, and its blacklist excludes Tarn's disks")
	}
	find := "strict" // the default since 0.8
	for _, d := range conf.children {
		if d.name == "defaults" {
			for _, k := range d.children {
				if k.name == "find_multipaths" {
					find = k.value
				}
			}
		}
	}
	switch find {
	case "strict":
		return ok("multipath", "multipathd runs with find_multipaths %s, and ignores disks with one path; %d maps of Tarn's disks", find, maps)
	case "yes", "on":
		return ok("multipath", "multipathd runs with find_multipaths %s, and claims disks with two paths; %d maps of Tarn's disks", find, maps)
	}
	return warn("multipath", multipathAdvice, "multipathd runs with find_multipaths %s, and claims every disk; %d maps of Tarn's disks", find, maps)
}

// multipathMaps lists the multipath maps on top of LIO disks.
func (c *Checker) multipathMaps() []string {
	var list []string
	for _, holder := range c.host.glob("sys/block/sd*/holders/*") {
		disk := strings.Split(holder, "/")[2]
		vendor, err := c.host.read("sys/block/" + disk + "/device/vendor")
		uuid, errUUID := c.host.read(holder + "/dm/uuid")
		if err != nil || errUUID != nil || vendor != lioVendor || !strings.HasPrefix(uuid, "mpath-") {
			continue
		}
		if name, err := c.host.read(holder + "/dm/name"); err == nil && !slices.Contains(list, name) {
			list = append(list, name)
		}
	}
	return list
}

// matchesTarnDisks reports whether the named section of multipath.conf(5) matches Tarn's
// disks.
func (s section) matchesTarnDisks(name string) bool {
	for _, list := range s.children {
		if list.name != name {
			continue
		}
		for _, k := range list.children {
			switch k.name {
			case "devnode":
				if matches(k.value, "sda") && matches(k.value, "sdzz") {
					return true
				}
			case "wwid":
				if k.value == "*" || matches(k.value, lioWWID) {
					return true
				}
			case "device":
				vendor, product := "", ""
				for _, d := range k.children {
					switch d.name {
					case "vendor":
						vendor = d.value
					case "product":
						product = d.value
					}
				}
				if vendor != "" && matches(vendor, lioVendor) && (product == "" || matches(product, lioProduct)) {
					return true
				}
			}
		}
	}
	return false
}

// matches reports whether a regular expression from multipath.conf matches the text. If the
// expression starts with "!", the result is inverted.
func matches(expression, text string) bool {
	pattern, not := strings.CutPrefix(expression, "!")
	re, err := regexp.Compile(pattern)
	return err == nil && re.MatchString(text) != not
}

// section is a keyword of multipath.conf(5) with its value or its nested entries.
type section struct {
	name, value string
	children    []section
}

// parseMultipath parses a multipath.conf file into a tree of sections and returns the root.
// A word that starts with "#" or "!" begins a comment.
func parseMultipath(text string) section {
	root := &section{}
	open := []*section{root}
	for line := range strings.Lines(text) {
		for words := multipathWords(line); len(words) > 0; {
			top := open[len(open)-1]
			switch {
			case words[0] == "}":
				if len(open) > 1 {
					done := open[len(open)-1]
					open = open[:len(open)-1]
					parent := open[len(open)-1]
					parent.children = append(parent.children, *done)
				}
				words = words[1:]
			case len(words) > 1 && words[1] == "{":
				open = append(open, &section{name: words[0]})
				words = words[2:]
			case len(words) > 1:
				top.children = append(top.children, section{name: words[0], value: strings.TrimPrefix(words[1], quoted)})
				words = words[2:]
			default:
				words = nil
			}
		}
	}
	return *root
}

func multipathWords(line string) []string {
	var list []string
	for rest := strings.TrimSpace(line); rest != ""; rest = strings.TrimSpace(rest) {
		switch {
		case rest[0] == '#' || rest[0] == '!':
			return list
		case rest[0] == '"':
			text, after, _ := strings.Cut(rest[1:], `"`)
			list, rest = append(list, quoted+text), after
		case rest[0] == '{' || rest[0] == '}':
			list, rest = append(list, rest[:1]), rest[1:]
		default:
			end := strings.IndexAny(rest, " \t{}\"")
			if end < 0 {
				end = len(rest)
			}
			list, rest = append(list, rest[:end]), rest[end:]
		}
	}
	return list
}
