package nvmet

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"path"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet/gate"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The directories of the target in configfs.
const (
	rootDir       = "nvmet"
	subsystemsDir = rootDir + "/subsystems/"
	hostsDir      = rootDir + "/hosts/"
	portsDir      = rootDir + "/ports/"
)

// Kernel holds the interfaces through which an Exporter reaches the host.
type Kernel struct {
	FS       FS
	Mapper   mapper.Mapper
	Firewall Firewall
	// SourceAt is zvol.SourceAt, and IsClaimed is blockdev.IsClaimed, except in tests.
	SourceAt  func(ctx context.Context, number string) (string, error)
	IsClaimed func(path string) bool
}

// FS is implemented by *configfs.Host.
type FS interface {
	configfs.FS
	Protect(dir string) error
}

// Firewall is implemented by *gate.Gate.
type Firewall interface {
	Close(at netip.AddrPort) error
	Open(at netip.AddrPort) error
	IsClosed(at netip.AddrPort) (bool, error)
}

// HostKernel returns this machine's kernel, for one driver instance.
func HostKernel(naming volume.NQNScheme) Kernel {
	return Kernel{configfs.NewHost(configfs.Root), mapper.Kernel{}, gate.New(tagOf(naming)), zvol.SourceAt, blockdev.IsClaimed}
}

// tagOf returns the prefix of an instance's mapped devices and nftables tables.
func tagOf(naming volume.NQNScheme) string {
	sum := sha256.Sum256([]byte(naming.Base()))
	return fmt.Sprintf("tarn-nvmet-%x", sum[:6])
}

// call is one call of an Exporter's method.
type call struct {
	*Exporter
	ctx  context.Context
	tree configfs.Tree
}

func (e *Exporter) begin(ctx context.Context) call {
	return call{e, ctx, configfs.NewTree(ctx, e.cfg.FS, e.cfg.Log)}
}

// names returns the names of one kind in a directory that have a prefix.
func (c call) names(dir string, kind configfs.Kind, prefix string) (names []string, err error) {
	entries, err := c.tree.List(path.Clean(dir), kind, prefix)
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return names, err
}

// setting is the value of an attribute.
type setting struct{ name, value string }

func (c call) write(dir string, settings ...setting) error {
	for _, s := range settings {
		if err := c.tree.Write(dir+"/"+s.name, s.value); err != nil {
			return err
		}
	}
	return nil
}

// has reports whether all attributes have their values. A missing attribute counts as empty.
func (c call) has(dir string, settings ...setting) (bool, error) {
	for _, s := range settings {
		if value, err := c.tree.Read(dir + "/" + s.name); err != nil || value != s.value {
			return false, err
		}
	}
	return true, nil
}
