package iscsi

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// mapSettings is the configuration of one volume's map. Such an entry affects no other disk, and ranks above
// all other sections of multipath.conf(5).
//
// With max_sectors_kb, multipathd gives a late path the limit of the map before it uses the path. A path
// fails larger requests (blk_insert_cloned_request in block/blk-mq.c).
const mapSettings = `# Tarn removes this file when it detaches the volume.
multipaths {
	multipath {
		wwid %s
		no_path_retry %d
		path_grouping_policy multibus
		max_sectors_kb 1024
		skip_kpartx yes
		user_friendly_names no
	}
}
`

const blacklistAdvice = "add the disks of the vendor LIO-ORG, whose WWIDs start with 36001405, to blacklist_exceptions in /etc/multipath.conf"

var pollingInterval = regexp.MustCompile(`(?m)^\s*polling_interval "?([1-9]\d{0,5})`)

// wwidOf returns multipathd's ID of a disk whose serial is a valid UUID
// (spc_gen_naa_6h_vendor_specific in drivers/target/target_core_spc.c).
func wwidOf(t attach.Target) string { return "36001405" + t.Serial[:25] }

func (a *Attacher) mapSettingsFile(t attach.Target) string {
	return filepath.Join(a.multipathDir, "conf.d", "tarn-"+t.Serial+".conf")
}

// hasMapSettings reports whether the target was attached for several paths. Target.Multipath cannot show
// that, because orphans lack it, and the pool's setting can change.
func (a *Attacher) hasMapSettings(t attach.Target) bool {
	if !volume.ValidUUID(t.Serial) {
		return false
	}
	_, err := os.Lstat(a.mapSettingsFile(t))
	return err == nil
}

// writeMapSettings returns the number of path checks for which the map queues I/O without a path.
func (a *Attacher) writeMapSettings(ctx context.Context, t attach.Target) (retries int, err error) {
	if !a.isMultipathdRunning() {
		return 0, fault.New(fault.Precondition, "the pool has multipath, but multipathd does not run on this node: %s, and start the service multipathd",
			distro.OfHost().Install("multipathd"))
	}
	loaded, err := a.askMultipathd(ctx, "show", "config")
	if err != nil {
		return 0, err
	}
	found := pollingInterval.FindStringSubmatch(loaded)
	if found == nil {
		return 0, fault.New(fault.Unavailable, "`multipathd show config` prints no polling_interval")
	}
	seconds, _ := strconv.Atoi(found[1])
	// One further check rounds up, and one finds a path that has returned just in time.
	retries = int(a.cfg.ReplacementTimeout.Seconds())/seconds + 2
	file := a.mapSettingsFile(t)
	if err = atomicfile.MkdirAll(filepath.Dir(file), 0o755); err == nil {
		err = atomicfile.Replace(file, fmt.Appendf(nil, mapSettings, wwidOf(t), retries), 0o644)
	}
	if err != nil {
		return 0, fault.New(fault.Precondition, "cannot write the settings of the multipath map: %w", err)
	}
	return retries, nil
}

// loadMapSettings makes multipathd read the settings, and claim the disk whatever find_multipaths is.
func (a *Attacher) loadMapSettings(ctx context.Context, t attach.Target, retries int) error {
	if _, err := a.run.Run(ctx, run.Cmd{Tool: "multipath", Args: []string{"-a", wwidOf(t)}}); isContextError(err) {
		return err
	} else if err != nil {
		return fault.New(fault.Precondition, "multipath refuses the WWID %s: %w: if it is blacklisted, %s", wwidOf(t), err, blacklistAdvice)
	}
	if _, err := a.askMultipathd(ctx, "reconfigure"); err != nil {
		return err
	}
	// multipathd answers first, and reads its files once udev has processed all new maps.
	entry := regexp.MustCompile(fmt.Sprintf(`wwid "?%s"?\n[^}]*no_path_retry "?%d"?\n`, wwidOf(t), retries))
	err := poll(ctx, a.deviceTimeout, func() (bool, error) {
		loaded, err := a.askMultipathd(ctx, "show", "config")
		return entry.MatchString(loaded), err
	})
	if errors.Is(err, errPollTimeout) {
		return fault.New(fault.Unavailable, "multipathd has not read %s within %s: check its config_dir and its log", a.mapSettingsFile(t), a.deviceTimeout)
	}
	return err
}

// removeMapSettings does not reconfigure multipathd, because an entry without a disk has no effect.
func (a *Attacher) removeMapSettings(ctx context.Context, t attach.Target) error {
	claimed, err := os.ReadFile(filepath.Join(a.multipathDir, "wwids"))
	if strings.Contains(string(claimed), "/"+wwidOf(t)+"/") {
		_, err = a.run.Run(ctx, run.Cmd{Tool: "multipath", Args: []string{"-w", wwidOf(t)}})
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = atomicfile.Remove(a.mapSettingsFile(t))
	}
	if err != nil && !isContextError(err) {
		return fault.New(fault.Unavailable, "cannot remove the settings of multipath map %s: %w", wwidOf(t), err)
	}
	return err
}
