package nfs

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
)

var (
	softSetting       = regexp.MustCompile(`(?im)^\s*(soft|softerr)\s*=\s*"?true`)
	backgroundSetting = regexp.MustCompile(`(?im)^\s*(bg|background)\s*=\s*"?true|^\s*(fg|foreground)\s*=\s*"?false`)
)

// HostOptions is like Options, but also overrides the node's nfsmount.conf(5) where that file
// would make a mount soft or send it to the background. root is the node's root directory.
//
// mount.nfs appends the file's options unless it finds their names (conf_parse_mntopts in
// utils/mount/configfile.c), and the kernel uses the last of "soft" and "hard".
func HostOptions(root fs.FS, userFlags []string) []string {
	options := Options(userFlags)
	files, _ := fs.Glob(root, "etc/nfsmount.conf.d/*.conf") // the pattern is valid
	for _, name := range append(files, "etc/nfsmount.conf") {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			continue // mount.nfs skips the file too
		}
		for _, match := range softSetting.FindAllSubmatch(text, -1) {
			if option := strings.ToLower(string(match[1])); !hasOption(userFlags, "soft", "softerr") && !slices.Contains(options, option) {
				options = slices.Insert(options, 0, option)
			}
		}
		if backgroundSetting.Match(text) && !hasOption(options, "bg", "fg") {
			options = append(options, "fg")
		}
	}
	return options
}
