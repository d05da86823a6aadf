//go:build screenshot

package ui

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	"image/png"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/viewer"
	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const darkInfoBadge = "2a353a"

// screen describes the browser's window. scheme is Blink's enum value, and background is the expected colour.
type screen struct{ size, scheme, background string }

// A browser loads each view through the viewer. The test checks the DOM, and that the policy admits the style sheet.
// Review the appearance in build/screenshots.
func TestScreenshots(t *testing.T) {
	light, dark, narrow := screen{"1280,900", "1", "f5f7f8"}, screen{"1280,1100", "0", "12181b"}, screen{"500,900", "1", "f5f7f8"}
	complete, partial := serve(t, newSite(t)), serve(t, withAbsentHosts(newSite(t)))
	t.Run("launcher", testLauncher)
	for _, c := range []struct {
		name, url string
		screen    screen
		wanted    []string
	}{
		{"status", complete, screen{"1280,1500", "1", light.background}, []string{markup, "1 to 100 of 2000"}},
		{"volumes", complete + "volumes?q=shop", light, []string{"no backup", "1 to 100 of 1998"}},
		{"hostile", partial + "volumes", dark, []string{markup, "does not answer", "page 1 of 20"}},
		{"narrow", complete + "volumes?backup=none&page=5", narrow, []string{"401 to 500 of 500"}},
		{"volume", complete + "volume?id=" + url.QueryEscape("tank/"+hostile), dark, []string{markup, "before-upgrade", "damaged"}},
		{"trash", complete + "trash", light, []string{markup, "tank/cart"}},
		{"machines", partial + "machines", light, []string{markup, "holds the CA"}},
		{"manual", serve(t, smallCluster(t)) + "volumes", screen{"1280,619", "1", light.background},
			[]string{"v0.6.0 claims 6 with snapshots 5 with a backup 5 without a backup 1 with a standby 0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			dom, picture := browse(t, c.url, c.name, c.screen)
			checkDocument(t, dom, c.wanted...)
			if got := colourAt(picture, 1, 200); got != c.screen.background {
				t.Errorf("the background is %s, want %s", got, c.screen.background)
			}
			if c.name == "hostile" && countPoints(picture, darkInfoBadge) < 1000 {
				t.Error(`a long name has pushed "no backup" off the screen`)
			}
		})
	}
}

// smallCluster returns the scene of the manual's picture.
func smallCluster(t *testing.T) Site {
	minutesAgo := func(n int) time.Time { return time.Now().Add(-time.Duration(n) * time.Minute) }
	var list []api.Volume
	for _, c := range []struct {
		uuid, namespace, claim, protocol          string
		sizeGi                                    int64
		snapshots, snapshotMinutes, backupMinutes int
	}{
		{"c70d25a9-3e81-4b64-95fa-08d7e2b1c936", "git", "repositories", volume.NFS, 20, 14, 552, 431},
		{"9d62b3e7-45a8-4c0d-87f9-3b1e0c6a5d28", "home-assistant", "config", volume.ISCSI, 5, 7, 552, 187},
		{"5b0e7c52-91d4-4a6f-b3e8-2c7f10d9a461", "media", "films", volume.NFS, 3072, 0, 0, 0},
		{"27c9d4b6-0f3e-48a2-9d71-6e5b8a04cf13", "nextcloud", "files", volume.NFS, 500, 31, 12, 298},
		{"e83a1f09-6c27-4d15-8f4b-a90d3e5c72b8", "nextcloud", "postgres", volume.ISCSI, 50, 31, 12, 41},
		{"a41f68d0-b7c3-4e59-a206-d18c97f3e5b4", "photos", "library", volume.NFS, 1024, 18, 552, 866},
	} {
		var v api.Volume
		v.ID, v.Owner = "tank/pvc-"+c.uuid, volume.Owner{Namespace: c.namespace, Claim: c.claim}
		v.Protocol, v.SizeBytes = c.protocol, c.sizeGi<<30
		if c.snapshots > 0 {
			v.RestorableSnapshots, v.LastSnapshot = c.snapshots, &report.SnapshotEntry{Created: minutesAgo(c.snapshotMinutes)}
		}
		if c.backupMinutes > 0 {
			v.Backup = report.Backup{Target: "offsite", Last: minutesAgo(c.backupMinutes), IntervalSeconds: 86400}
		}
		list = append(list, v)
	}
	s := siteWith(t, list)
	s.Version = "v0.6.0"
	return s
}

// serve returns the URL of a site.
func serve(t *testing.T, s Site) (address string) {
	local, pod := net.Pipe()
	urls, ended := make(chan string, 1), make(chan error, 2)
	go func() { ended <- tunnel.Serve(t.Context(), pod, pod, s.Get) }()
	go func() { ended <- viewer.Serve(t.Context(), local, 0, func(url string) { urls <- url }) }()
	select {
	case address = <-urls:
	case err := <-ended:
		t.Fatal(err)
	}
	return address
}

// chromium returns a browser that has not started, and the buffer for its log. The end of ctx shuts it down.
func chromium(ctx context.Context, t *testing.T, args ...string) (*exec.Cmd, *bytes.Buffer) {
	browser := exec.CommandContext(ctx, "chromium", append([]string{"--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars",
		"--disable-background-networking", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--run-all-compositor-stages-before-draw", "--user-data-dir=" + t.TempDir()}, args...)...)
	var log bytes.Buffer
	browser.Stderr, browser.WaitDelay = &log, time.Minute
	browser.Cancel = func() error { return browser.Process.Signal(os.Interrupt) }
	return browser, &log
}

// browse saves a screenshot, and returns it with the DOM.
func browse(t *testing.T, address, name string, s screen) ([]byte, image.Image) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	file := filepath.Join(t.TempDir(), "ui-"+name+".png")
	browser, log := chromium(ctx, t, "--blink-settings=preferredColorScheme="+s.scheme, "--window-size="+s.size, "--screenshot="+file, "--dump-dom", address)
	dom, err := browser.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, log)
	}
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const pictures = "../../../build/screenshots/"
	picture, err := png.Decode(bytes.NewReader(raw))
	if err := errors.Join(err, os.MkdirAll(pictures, 0o755), os.WriteFile(pictures+filepath.Base(file), raw, 0o644)); err != nil {
		t.Fatal(err)
	}
	return dom, picture
}

// testLauncher watches the server, because a redirect by the page can prevent Chromium's screenshot and DOM dump.
func testLauncher(t *testing.T) {
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	var wasOpened atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/secret/" {
			wasOpened.Store(true)
			stop()
		}
	}))
	defer server.Close()
	file, err := viewer.WriteLauncher(t.TempDir(), server.URL+"/secret/")
	if err != nil {
		t.Fatal(err)
	}
	browser, log := chromium(ctx, t, "file://"+file)
	err = browser.Run()
	if !wasOpened.Load() {
		t.Errorf("the browser has not opened the URL: %v: %s", err, log)
	}
}

func colourAt(picture image.Image, x, y int) string {
	r, g, b, _ := picture.At(x, y).RGBA()
	return fmt.Sprintf("%02x%02x%02x", r>>8, g>>8, b>>8)
}

func countPoints(picture image.Image, colour string) (n int) {
	for y := range picture.Bounds().Dy() {
		for x := range picture.Bounds().Dx() {
			if colourAt(picture, x, y) == colour {
				n++
			}
		}
	}
	return n
}
