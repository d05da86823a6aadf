package check

import (
	"path"
	"strings"
)

// ruleDirs are udev's rule directories. A file hides files of the same name in later
// directories (udev(7)).
var ruleDirs = []string{"etc/udev/rules.d", "run/udev/rules.d", "usr/local/lib/udev/rules.d", "usr/lib/udev/rules.d", "lib/udev/rules.d"}

// readahead is the name of a program from nfs-utils. udev runs the program for every new
// mount and disk, and each run reads the whole mount table up to ten times.
const readahead = "nfsrahead"

// manyMounts is the number of mounts at which nfsrahead starts to delay other udev events.
// With this many mounts, one run of nfsrahead uses a few tenths of a second of CPU time.
// With 2,000 mounts, it uses 2 s.
const manyMounts = 500

// udev warns if the nfsrahead program is likely to slow down udev. A slow udev delays the
// device files of new volumes.
func (c *Checker) udev() Finding {
	rule := c.ruleWith(readahead)
	if rule == "" {
		return ok("udev", "no rule reads the mount table")
	}
	mounts, err := c.host.mounts()
	if err != nil {
		return fail("udev", "see /proc/self/mountinfo", "%v", err)
	}
	if len(mounts) < manyMounts {
		return ok("udev", "/%s reads the mount table for each device, which is harmless with %d mounts", rule, len(mounts))
	}
	return warn("udev", "ln -s /dev/null /etc/udev/rules.d/"+path.Base(rule)+", then udevadm control --reload",
		"/%s reads the table of %d mounts up to ten times for each new mount and disk, which delays the devices of volumes",
		rule, len(mounts))
}

// ruleWith returns the path of the first udev rules file that mentions the given program. It
// returns "" if no file does.
func (c *Checker) ruleWith(program string) string {
	seen := map[string]bool{}
	for _, dir := range ruleDirs {
		for _, file := range c.host.glob(dir + "/*.rules") {
			if seen[path.Base(file)] {
				continue
			}
			seen[path.Base(file)] = true
			text, err := c.host.read(file)
			if err != nil {
				continue // udev also skips unreadable files
			}
			for line := range strings.Lines(text) {
				if !strings.HasPrefix(strings.TrimSpace(line), "#") && strings.Contains(line, program) {
					return file
				}
			}
		}
	}
	return ""
}
