package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// action is something that a user or a mishap does to a site. Its functions get a nil claim unless text has CLAIM.
type action struct {
	text string
	// needs reports whether the action is possible. It can be nil.
	needs condition
	run   func(*site, *claim)
	// A seed draws a setup action only for its opening. Every seed has the common actions.
	isSetup, isCommon bool
}

type condition func(*site, *claim) bool

func isBound(s *site, c *claim) bool    { return s.exists(c) }
func isAbsent(s *site, c *claim) bool   { return !s.exists(c) }
func isOnline(s *site, _ *claim) bool   { return !s.isOffline }
func hasStandby(s *site, _ *claim) bool { return s.standby != nil }
func isUnnamed(s *site, _ *claim) bool  { return s.installation == "" }

func isProtected(s *site, c *claim) bool { return s.exists(c) && s.volumeOf(c).Policy.Backup != "" }

func hasBackup(s *site, c *claim) bool {
	return !s.isOffline && slices.ContainsFunc(s.listed, func(b stored) bool { return b.UUID == c.uuid })
}

func not(a condition) condition { return func(s *site, c *claim) bool { return !a(s, c) } }

func both(a, b condition) condition {
	return func(s *site, c *claim) bool { return a(s, c) && b(s, c) }
}

// atSite turns a method without a claim into the function of an action.
func atSite(run func(*site)) func(*site, *claim) { return func(s *site, _ *claim) { run(s) } }

func (s *site) nameInstallation() {
	s.installation = s.name
	for _, h := range s.allHosts() {
		h.restart()
	}
}

func (s *site) addPool() {
	s.hosts = append(s.hosts, newHost(s, "vault"))
	s.setOffline(s.isOffline)
}

func crashAfter(commands int) *action {
	return &action{text: fmt.Sprintf("crashes after %d commands of its next call", commands), run: func(s *site, _ *claim) { s.crashAfter = commands }}
}

// Stored stories use these texts.
var actions = []*action{
	{text: "has a name", isSetup: true, needs: isUnnamed, run: atSite((*site).nameInstallation)},
	{text: "has a slow pool", isSetup: true, run: func(s *site, _ *claim) { s.bookmarkDelay = 30 * time.Second }},
	{text: "has wrong clocks", isSetup: true, run: func(s *site, _ *claim) { s.hasWrongClocks = true }},

	{text: "applies CLAIM", isCommon: true, needs: isAbsent, run: func(s *site, c *claim) { s.apply(c, "") }},
	{text: "writes to CLAIM", isCommon: true, needs: isBound, run: (*site).write},
	{text: "waits a day", isCommon: true, run: func(s *site, _ *claim) { s.pass(1) }},
	{text: "waits nine days", run: func(s *site, _ *claim) { s.pass(9) }},

	{text: "applies CLAIM, and asks for an empty volume", needs: isAbsent, run: func(s *site, c *claim) { s.apply(c, volume.RebindEmpty) }},
	{text: "applies CLAIM for an empty volume, and deletes it before its request arrives", needs: both(isAbsent, not(hasLateRequest)), run: (*site).delayRequest},
	{text: "receives the late request", isCommon: true, needs: hasLateRequest, run: atSite((*site).receiveLateRequest)},
	{text: "deletes CLAIM", needs: isBound, run: (*site).deleteClaim},
	{text: "deletes CLAIM, and retains its volume", needs: isBound, run: func(s *site, c *claim) { s.release(c) }},
	{text: "recreates CLAIM", needs: isBound, run: (*site).recreate},
	{text: "resets CLAIM", needs: isBound, run: func(s *site, c *claim) { s.deleteClaim(c); s.apply(c, volume.RebindEmpty) }},
	{text: "rolls CLAIM back", needs: isBound, run: (*site).rollBack},
	{text: "empties the trash", run: atSite((*site).emptyTrash)},

	{text: "backs CLAIM up", needs: both(isProtected, isOnline), run: (*site).backUp},
	{text: "turns backups off during an upload of CLAIM", needs: both(isProtected, isOnline), run: (*site).interruptUpload},
	{text: "restores CLAIM for a trial, and leaves the copy unused", needs: hasBackup, run: func(s *site, c *claim) { s.restoreLast(c, s.newName("trial")) }},
	{text: "restores CLAIM for a trial, and writes to the copy", needs: hasBackup, run: (*site).tryOut},
	{text: "restores CLAIM for a trial, discards the copy, and uses its name again", needs: hasBackup, run: (*site).discardTrial},
	{text: "restores an old backup for CLAIM, and leaves the copy unused", needs: hasBackup, run: func(s *site, c *claim) { s.restoreOldest(c) }},
	{text: "replaces the data of CLAIM in place", needs: both(isBound, hasBackup), run: (*site).replaceInPlace},
	{text: "undoes the replacement of CLAIM", isCommon: true, needs: canUndo, run: (*site).undoReplacement},
	{text: "replaces the data of CLAIM", needs: both(isBound, hasBackup), run: func(s *site, c *claim) { s.replace(c, false) }},
	{text: "replaces the data of CLAIM, and goes back", needs: both(isBound, hasBackup), run: func(s *site, c *claim) { s.replace(c, true) }},
	{text: "replaces the data of CLAIM, and reads the old volume", needs: both(isBound, hasBackup), run: (*site).replaceAndLook},
	{text: "replaces the data of CLAIM, and backs up only the old volume", needs: both(isBound, hasBackup), run: (*site).replaceWithoutBackups},
	{text: "replaces a claim that fills half of its pool, and follows the advice", needs: isOnline, run: atSite((*site).replaceLargeClaim)},
	{text: "forgets its backups", needs: isOnline, run: atSite((*site).forget)},
	{text: "switches its backup target", run: func(s *site, _ *claim) { s.target = targets[1-slices.Index(targets, s.target)] }},
	{text: "names its installation", needs: isUnnamed, run: atSite((*site).nameInstallation)},

	{text: "upgrades from version 0.5.0", needs: canUpgrade, run: atSite((*site).upgrade)},
	{text: "adds a pool", needs: func(s *site, _ *claim) bool { return len(s.hosts) == 1 }, run: atSite((*site).addPool)},
	{text: "adds a standby", isSetup: true, needs: not(hasStandby), run: atSite((*site).addStandby)},
	{text: "updates its standby", needs: hasStandby, run: atSite((*site).updateStandby)},
	{text: "overwrites its data while its standby is down", needs: hasStandby, run: atSite((*site).outgrowStandby)},
	{text: "migrates to its standby", needs: hasStandby, run: atSite((*site).migrate)},

	{text: "loses the node of CLAIM, which has unwritten data", needs: both(isBound, not(hasCutOffPod)), run: (*site).cutOff},
	{text: "taints the lost node of CLAIM, and writes on the other one", isCommon: true, needs: hasCutOffPod, run: func(s *site, c *claim) { s.stopPod(c); s.write(c) }},
	{text: "gets its lost nodes back", isCommon: true, needs: hasCutOffNode, run: atSite((*site).reconnectAll)},
	{text: "moves CLAIM back to the node that has lost it", isCommon: true, needs: both(isBound, hasLostPod), run: (*site).moveBack},

	{text: "loses a host, and promotes its standby", needs: hasStandby, run: atSite((*site).promote)},
	{text: "loses its hosts, and restores its claims", run: atSite((*site).loseHosts)},
	{text: "loses its cluster", run: atSite((*site).loseCluster)},
	{text: "loses its site", run: atSite((*site).loseSite)},
	{text: "loses its site, and first applies its claims without rebind", run: atSite((*site).loseSiteAndStartEmpty)},
	{text: "loses its cluster, and has left its annotations in git", needs: isOnline, run: func(s *site, _ *claim) { s.rebuildCluster(true) }},
	{text: "loses its site, and has left its annotations in git", run: func(s *site, _ *claim) { s.replaceHosts(); s.rebuildCluster(true) }},
	{text: "loses or regains its repositories", run: func(s *site, _ *claim) { s.setOffline(!s.isOffline) }},
	{text: "fills its pools", run: atSite((*site).fillPools)},
	{text: "crashes during an upload of CLAIM", needs: both(isProtected, isOnline), run: (*site).crashInUpload},
	crashAfter(2), crashAfter(5), crashAfter(9), crashAfter(14),
}
