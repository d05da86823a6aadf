package hasetup

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"net"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
)

// drbdPort is the port of the first resource. Each further resource has the next port.
const drbdPort = 7790

//go:embed templates
var templateFiles embed.FS

// values holds the data of the templates. ha.Parse has validated every text of the user.
type values struct {
	*ha.Cluster
	Self, Peer ha.Host
	// Program is the path of this binary.
	Program    string
	ManagesNFS bool
	// Secret authenticates the hosts to each other in DRBD.
	Secret string
	// Joined is drbd.Layout.Joined.
	Joined bool
	// WatchdogDriver is the kernel module of the watchdog, or "".
	WatchdogDriver string
}

func (v values) Layout() drbd.Layout {
	return drbd.Layout{Pool: v.Pool, Volumes: v.Volumes(), Joined: v.Joined}
}

// ClusterName differs between clusters, because they can share one witness. The first host's address
// is part of it, since pools often have the same name.
func (v values) ClusterName() string {
	sum := sha256.Sum256([]byte(v.Hosts[0].Address))
	return fmt.Sprintf("tarn-%s-%x", v.Pool, sum[:4])
}

// WatchdogDevice is "" if SBD is not used.
func (v values) WatchdogDevice() string {
	switch v.Watchdog {
	case ha.NoWatchdog:
		return ""
	case ha.Softdog:
		return "/dev/tarn-softdog" // see softdog.rules
	}
	return v.Watchdog
}

func (v values) Devices() string      { return strings.Join(drbd.Devices(v.Volumes()), " ") }
func (values) SplitFile() string      { return drbd.SplitFile }
func (values) File() string           { return ha.File }
func (values) SplitBrainFile() string { return drbd.SplitBrainFile }
func (values) NFSStateDir() string    { return ha.NFSStateDir }
func (values) PoolResource() string   { return pacemaker.PoolResource }
func (values) DisksResource() string  { return pacemaker.DisksResource }

func drbdAddress(address string, resource int) string {
	family := "ipv4 "
	if ha.IsIPv6(address) {
		family = "ipv6 "
	}
	return family + net.JoinHostPort(address, strconv.Itoa(drbdPort+resource))
}

func (v values) render(name string) (string, error) {
	t, err := template.New(name).Funcs(template.FuncMap{
		"seconds":     func(d time.Duration) int { return int(d.Seconds()) },
		"next":        func(n int) int { return n + 1 },
		"times":       func(a, b int) int { return a * b },
		"list":        func(items ...string) []string { return items },
		"join":        strings.Join,
		"lower":       strings.ToLower,
		"drbdAddress": drbdAddress,
	}).ParseFS(templateFiles, "templates/"+name)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	err = t.Execute(&text, v)
	return text.String(), err
}
