package nfsd

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
)

// groupCache maps a user to the groups that the storage host knows for that user. mountd answers
// its requests only with manage-gids.
const groupCache = "auth.unix.gid"

// debianDefaults holds the options that Debian's init script passes to mountd.
const debianDefaults = "/etc/default/nfs-kernel-server"

var debianManagesGIDs = regexp.MustCompile(`(?m)^\s*(export\s+)?RPCMOUNTDOPTS=[^#\n]*(--manage-gids|\B-g\b)`)

// ManagedGroups describes an active manage-gids. With this setting, the server replaces the
// additional groups of each request with those that the storage host knows for the user.
type ManagedGroups struct {
	// Advice says how to disable the setting.
	Advice string
	// File is the file whose section [mountd] enables the setting, or "" if another source does.
	File string
	// Running is true if mountd is running.
	Running bool
}

// GroupsPause is how long the server must stay stopped when manage-gids is disabled. The kernel
// expects mountd to return for 30 seconds (cache_listeners_exist in net/sunrpc/cache.c). A request
// in that time waits for groups that never arrive, and its client hangs for minutes.
const GroupsPause = 35 * time.Second

// ManagedGroupsEffect describes the effect of manage-gids on pods.
const ManagedGroupsEffect = "manage-gids is enabled, so fsGroup and supplementalGroups give pods no access to NFS volumes"

// ManagedGroups returns false unless manage-gids is active, or will be after a restart.
func (s Settings) ManagedGroups() (ManagedGroups, bool) {
	section := cmp.Or(s.mountd.section, "mountd")
	g := ManagedGroups{Running: s.mountd.pid != ""}
	switch setting := s.Conf.Get(section, "manage-gids"); {
	case s.mountd.args.manageGIDs:
		g.Advice = "remove --manage-gids from mountd's command line"
		if text, err := smallfile.Read(filepath.Join(s.server.Root, debianDefaults)); err == nil && debianManagesGIDs.Match(text) {
			g.Advice = "remove --manage-gids from RPCMOUNTDOPTS in " + debianDefaults
		}
	case setting.Bool(false):
		g.Advice = fmt.Sprintf("set manage-gids=n in the section [%s] of %s", section, setting.File)
		if section == "mountd" {
			g.File = setting.File
		}
	case s.mountd.answers(groupCache):
		g.Advice = "nfs.conf no longer has this setting"
	default:
		return ManagedGroups{}, false
	}
	g.Advice += fmt.Sprintf(": stop nfs-server and start it %s later, because a quick restart makes clients hang", GroupsPause)
	return g, true
}

// warnManagedGroups logs manage-gids once. No call fails because of this setting, but pods do.
func (e *Exporter) warnManagedGroups(s Settings) {
	if groups, managed := s.ManagedGroups(); managed && e.warned.Changed("manage-gids", groups.Advice) {
		e.log.WithField("advice", groups.Advice).Warn(ManagedGroupsEffect)
	}
}
