//go:build screenshot

package monitoring

import (
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/node/sweep"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// pictures is the output directory for screenshots.
const pictures = "../../build/screenshots"

const bad, fair = string(status.Critical), string(status.Warning)

func degradedPool(name string) *volume.Condition {
	return &volume.Condition{Severity: volume.Degraded, Reason: report.PoolDegraded, Message: "pool " + name + " is degraded: see `zpool status " + name + "`"}
}

func absentPool(name string) report.Pool {
	c := &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable, Message: "pool " + name + " is not imported: import it"}
	return report.Pool{Name: name, Parent: name + "/csi", Err: errors.New(c.Message), Condition: c}
}

// busy returns Sources that fill every section of the page.
func busy() Sources {
	var list []report.Volume
	for i := range 240 {
		v := pageSeen(fmt.Sprintf("pvc-%08x-4c1e-4f0a-9c1b-7d5c2a10b3%02x", uint32(i)*2654435761, i))
		v.Owner.Claim, v.Owner.Namespace, v.Snapshots = fmt.Sprintf("data-postgres-%03d", i), "shop", i%4
		if i%3 == 0 {
			v.Protocol, v.Sessions = volume.ISCSI, 1
		}
		if i%4 != 2 {
			v.Backup = report.Backup{Target: "offsite", Last: time.Now().Add(-time.Duration(190+i) * time.Minute), IntervalSeconds: 86400}
		}
		if i%5 == 0 {
			v.PublishedTo, v.Export, v.Sessions = nil, report.ExportNone, 0
		}
		list = append(list, v)
	}
	list[1].Export, list[1].Conditions = report.ExportMissing, []volume.Condition{{
		Severity: volume.Inaccessible, Reason: report.NotMounted, Message: "dataset tank/csi/" + filepath.Base(list[1].ID) + " is not mounted on the storage host"}}
	s := sources(list...)
	reconciled := s.LastReconcile()
	reconciled.Passes, reconciled.Repairs = 1440, map[report.Repair]uint64{report.RepairedExport: 192}
	reconciled.Pools[0].Snapshots = map[string]int{volume.NFS: 61, volume.ISCSI: 34}
	reconciled.Pools = append(reconciled.Pools,
		report.Pool{Name: "fast", Parent: "nvme/k8s/csi", State: "DEGRADED", UsedBytes: 930 << 30, AvailableBytes: 70 << 30, Deleted: 3, Condition: degradedPool("fast")},
		report.Pool{Name: "spare", Parent: "spare/csi", State: "ONLINE", UsedBytes: 1 << 40, AvailableBytes: 9 << 40},
		absentPool("archive"))
	s.LastReconcile = func() report.Reconcile { return reconciled }
	usage := usageOf(list...)
	for i := range usage.Volumes {
		usage.Volumes[i].UsedBytes = int64(i%7+1) * 600 << 20
		if n := float64(i % 4); list[i].Exported() {
			usage.Volumes[i].Rates = report.Rates{Reads: 41.5 * n, ReadBytes: 5.3e6 * n, Writes: 212 * n * n, WrittenBytes: 1.7e6 * n * n}
		} else {
			usage.Volumes[i].Rates = report.Rates{}
		}
	}
	s.Rates = func(context.Context, time.Duration) (report.Usage, error) { return usage, nil }
	s.NodeStats = func() sweep.Stats {
		return sweep.Stats{Ended: time.Now(), Sweeps: 1440, Staged: map[string]int{volume.NFS: 12, volume.ISCSI: 5}, Sessions: 5, Lost: 1}
	}
	s.Children = func() []run.Child {
		return []run.Child{{Line: "iscsiadm -m node -T iqn.2026-01.io.github.tarn-csi:tarn:0f0e -o update -n node.session.auth.password -v [masked]", Since: time.Now().Add(-3 * time.Second)}}
	}
	s.Operations["storage"] = func() []op.Running {
		return []op.Running{{What: "ControllerPublishVolume", Keys: []string{list[3].ID}, Since: time.Now().Add(-2 * time.Second)},
			{What: "DeleteVolume", Keys: []string{list[9].ID}, Since: time.Now().Add(-11 * time.Minute), Overdue: true}}
	}
	return s
}

// smallHost returns the scene of the manual's picture. The figures of each pool are the sums of its volumes.
func smallHost() Sources {
	pools := map[string]*report.Pool{
		"fast": {Name: "fast", Parent: "fast/csi", State: "DEGRADED", AvailableBytes: 371 << 30, Snapshots: map[string]int{}, Condition: degradedPool("fast")},
		"tank": {Name: "tank", Parent: "tank/csi", State: "ONLINE", AvailableBytes: 291 << 30, Snapshots: map[string]int{}},
	}
	usage := report.Usage{Seconds: 30, Listed: time.Now().Add(-10 * time.Second)}
	for _, c := range []struct {
		pool, uuid, namespace, claim, protocol, node string
		sizeGi, usedGi                               int64
		snapshots, backupMinutes                     int
		rates                                        report.Rates
	}{
		{"tank", "5b0e7c52-91d4-4a6f-b3e8-2c7f10d9a461", "media", "films", volume.NFS, "worker-2@192.0.2.22", 2560, 2480, 0, 0, report.Rates{Reads: 24.3, ReadBytes: 3.1e6}},
		{"fast", "e83a1f09-6c27-4d15-8f4b-a90d3e5c72b8", "nextcloud", "postgres", volume.ISCSI, "worker-1@192.0.2.21", 50, 34, 31, 312,
			report.Rates{Reads: 12.6, ReadBytes: 206e3, Writes: 87.4, WrittenBytes: 1.4e6}},
		{"tank", "27c9d4b6-0f3e-48a2-9d71-6e5b8a04cf13", "nextcloud", "files", volume.NFS, "worker-1@192.0.2.21", 250, 212, 31, 298, report.Rates{Writes: 1.2, WrittenBytes: 94e3}},
		{"tank", "a41f68d0-b7c3-4e59-a206-d18c97f3e5b4", "photos", "library", volume.NFS, "worker-2@192.0.2.22", 700, 618, 14, 266, report.Rates{Reads: 5.8, ReadBytes: 730e3}},
		{"fast", "9d62b3e7-45a8-4c0d-87f9-3b1e0c6a5d28", "monitoring", "prometheus", volume.ISCSI, "worker-2@192.0.2.22", 100, 58, 7, 305, report.Rates{Writes: 9.5, WrittenBytes: 410e3}},
	} {
		p := pools[c.pool]
		v := report.Volume{Entry: report.Entry{
			ID: c.pool + "/pvc-" + c.uuid, Owner: volume.Owner{Namespace: c.namespace, Claim: c.claim}, Protocol: c.protocol,
			SizeBytes: c.sizeGi << 30, Snapshots: c.snapshots, PublishedTo: []string{c.node}, Export: report.ExportOpen,
		}}
		if c.protocol == volume.ISCSI {
			v.Sessions = 1
		}
		if c.backupMinutes > 0 {
			v.Backup = report.Backup{Target: "offsite", Last: time.Now().Add(-time.Duration(c.backupMinutes) * time.Minute), IntervalSeconds: 86400}
		}
		if p.Condition != nil {
			v.Conditions = []volume.Condition{*p.Condition}
		}
		p.Volumes = append(p.Volumes, v)
		p.UsedBytes += c.usedGi << 30
		p.Snapshots[c.protocol] += c.snapshots
		usage.Volumes = append(usage.Volumes, report.VolumeUsage{ID: v.ID, UsedBytes: c.usedGi << 30, Rates: c.rates, Totals: &kstat.IO{}})
	}
	s := sources()
	reconciled := s.LastReconcile()
	reconciled.Passes, reconciled.Pools = 8642, []report.Pool{*pools["fast"], *pools["tank"]}
	s.Version, s.Mode, s.Node, s.NodeStats = "v0.6.0", "controller", "", nil
	s.LastReconcile = func() report.Reconcile { return reconciled }
	s.Rates = func(context.Context, time.Duration) (report.Usage, error) { return usage, nil }
	return s
}

// A browser renders the page in light mode, in dark mode and at phone width. The test checks
// that it renders, and the colour of the header's state. Review the appearance by hand.
func TestScreenshots(t *testing.T) {
	browser, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatal("this test needs chromium: make screenshot installs it")
	}
	out, err := filepath.Abs(pictures)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		t.Fatal(err)
	}
	healthy, degraded := sources(pageSeen("data")), sources(pageSeen("data"))
	healthy.LastReconcile().Pools[0].UsedBytes = 1 << 38
	degraded.LastReconcile().Pools[0].State, degraded.LastReconcile().Pools[0].Condition = "DEGRADED", degradedPool("tank")
	unavailable := sources()
	unavailable.LastReconcile().Pools[0] = absentPool("tank")
	for _, c := range []struct {
		name          string
		width, height int
		scheme        string // Blink's enum value
		bright        bool
		sources       Sources
		state         string
	}{
		{"light", 1280, 1500, "1", true, busy(), bad}, {"dark", 1280, 1500, "0", false, busy(), bad}, {"narrow", 500, 1500, "1", true, busy(), bad},
		{"healthy", 1280, 900, "1", true, healthy, "good"}, {"degraded", 1280, 900, "1", true, degraded, fair}, {"unavailable", 1280, 900, "1", true, unavailable, bad},
		{"manual", 1280, 1290, "1", true, smallHost(), fair},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewServer(Handler(c.sources))
			defer server.Close()
			path := filepath.Join(out, "status-"+c.name+".png")
			_ = os.Remove(path)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			said, err := exec.CommandContext(ctx, browser, "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
				"--disable-dev-shm-usage", "--hide-scrollbars", "--run-all-compositor-stages-before-draw",
				"--user-data-dir="+t.TempDir(), "--blink-settings=preferredColorScheme="+c.scheme, "--screenshot="+path,
				fmt.Sprintf("--window-size=%d,%d", c.width, c.height), server.URL).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, said)
			}
			picture := readPicture(t, path)
			if got := headerStates(picture, c.bright); !slices.Equal(got, []string{c.state}) {
				t.Errorf("the header has badges of the levels %q, want %s", got, c.state)
			}
			hasAllBars := len(c.sources.LastReconcile().Pools) > 2
			if hasAllBars {
				judge(t, picture, c.bright)
			}
		})
	}
}

func readPicture(t *testing.T, path string) image.Image {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	picture, err := png.Decode(f)
	if err != nil {
		t.Fatal(err)
	}
	return picture
}

// headerStates returns the levels of the badges in the header, by their background colours.
func headerStates(picture image.Image, bright bool) []string {
	levels := map[[3]uint8]string{{0xe3, 0xf3, 0xe9}: "good", {0xfb, 0xf0, 0xd9}: fair, {0xfb, 0xe6, 0xe4}: bad}
	if !bright {
		levels = map[[3]uint8]string{{0x17, 0x35, 0x26}: "good", {0x3a, 0x2e, 0x14}: fair, {0x43, 0x21, 0x1f}: bad}
	}
	height := 64
	if picture.Bounds().Dx() < 800 {
		height = 130 // the header wraps
	}
	points := map[string]int{}
	for y := range height {
		for x := range picture.Bounds().Dx() {
			points[levels[rgb(picture, x, y)]]++
		}
	}
	return slices.DeleteFunc([]string{"good", fair, bad}, func(level string) bool { return points[level] < 500 })
}

// judge checks a screenshot for the expected background brightness, antialiased text and the
// three bar colours.
func judge(t *testing.T, picture image.Image, bright bool) {
	t.Helper()
	counts := map[[3]uint8]int{}
	box := picture.Bounds()
	for y := box.Min.Y; y < box.Max.Y; y++ {
		for x := box.Min.X; x < box.Max.X; x++ {
			counts[rgb(picture, x, y)]++
		}
	}
	ground := rgb(picture, 1, box.Max.Y-2)
	if (int(ground[0])+int(ground[1])+int(ground[2]) > 384) != bright {
		t.Errorf("the ground is %v", ground)
	}
	if len(counts) < 50 {
		t.Errorf("it has %d colours only", len(counts))
	}
	bars := [][3]uint8{{0x1f, 0x6f, 0x8b}, {0x96, 0x65, 0x0a}, {0xb3, 0x26, 0x1e}}
	if !bright {
		bars = [][3]uint8{{0x6c, 0xbd, 0xd8}, {0xe8, 0xb8, 0x5a}, {0xf2, 0x8b, 0x82}}
	}
	for _, color := range bars {
		if counts[color] < 200 {
			t.Errorf("no bar of colour %x: %d points", color, counts[color])
		}
	}
}

func rgb(picture image.Image, x, y int) [3]uint8 {
	r, g, b, _ := picture.At(x, y).RGBA()
	return [3]uint8{uint8(r >> 8), uint8(g >> 8), uint8(b >> 8)}
}
