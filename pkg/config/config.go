package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// DefaultDriverName must never change. The orchestrator stores this name with every volume,
// and every parent dataset records this name as its owner.
const DefaultDriverName = "io.github.tarn-csi"

// The mode selects the CSI services that a process runs.
const (
	All        = "all"
	Controller = "controller"
	Node       = "node"
	// Router forwards the controller's calls to several storage hosts.
	Router = "router"
)

// HasPools reports whether this process is the controller of a storage host.
func (c Config) HasPools() bool { return c.Mode != Node && c.Mode != Router }

// HasNode reports whether this process runs the node service.
func (c Config) HasNode() bool { return c.Mode != Controller && c.Mode != Router }

// Config holds all settings. The zero value is invalid: start from Default and call
// Complete.
type Config struct {
	// Endpoint is the socket: unix:///path or a plain path.
	Endpoint string `yaml:"endpoint"`
	// Mode is all, controller, node or router.
	Mode       string   `yaml:"mode"`
	DriverName string   `yaml:"driverName"`
	Protocols  []string `yaml:"protocols"`
	// LocalOnly serves volumes only to the storage host itself. Protocols then merely selects datasets or zvols.
	LocalOnly bool `yaml:"localOnly"`

	// NodeName and NodeAddresses form the node ID.
	NodeName      string   `yaml:"nodeName"`
	NodeAddresses []string `yaml:"nodeAddresses"`
	// NodeNetworks lists the networks in which node addresses are allowed.
	NodeNetworks []string `yaml:"nodeNetworks"`
	// MaxVolumesPerNode is the maximum number of volumes per node. If it is zero, the
	// orchestrator chooses the limit.
	MaxVolumesPerNode int64 `yaml:"maxVolumesPerNode"`
	// Topology contains the node's topology segments, such as zone=a. On a controller, a
	// non-empty map enables topology support.
	Topology map[string]string `yaml:"topology"`
	// ZoneFromLabel adds the zone label of the Kubernetes Node to Topology. The key service supplies it.
	ZoneFromLabel bool `yaml:"zoneFromLabel"`

	// Ephemeral configures the inline volumes of pods. The node service on the storage host
	// creates these volumes. If the controller is a separate process, the node service calls it
	// at ControllerEndpoint.
	Ephemeral          Ephemeral `yaml:"ephemeral"`
	ControllerEndpoint string    `yaml:"controllerEndpoint"`

	// Hosts lists all storage hosts and their pools. Each machine then has its own certificate, and derives
	// its peers from this list.
	Hosts Hosts `yaml:"hosts"`
	// HostName is the name of this storage host or router. The default is that of the machine.
	HostName string `yaml:"hostName"`
	// SharedSettings is a file that `tarn join` adds, and that Tarn keeps current. This file overrides it.
	SharedSettings string `yaml:"sharedSettings"`
	// CASecret is the Kubernetes Secret in which routers keep the CA. Without it, the CA is in StateDir.
	CASecret string `yaml:"caSecret"`
	// KMSKeyFile holds the keys of Tarn's KMS provider. They are saved with the other keys, and given to joining hosts.
	KMSKeyFile string `yaml:"kmsKeyFile"`

	Pools []Pool `yaml:"pools"`
	// RetiredPools names former pools. Their volumes count as deleted, whereas a call for any other
	// unknown pool fails.
	RetiredPools []string `yaml:"retiredPools"`
	// KMS lists the plugins that wrap the keys of encrypted volumes.
	KMS []KMS `yaml:"kms"`
	// PortalHints are addresses of storage hosts. A node detects its own addresses from the
	// routes to them.
	PortalHints []string `yaml:"portalHints"`
	// Directory lets mounted volumes follow a pool to another storage host.
	Directory Directory `yaml:"directory"`
	// Replication copies pools to other storage hosts.
	Replication Replication `yaml:"replication"`
	// Backup lists the repositories that receive backups of volumes.
	Backup Backup `yaml:"backup"`
	// Routing puts several storage hosts behind one driver.
	Routing Routing `yaml:"-"`

	// IQNPrefix and Instance form the start of every iSCSI name. They must be the same on the
	// storage host and the nodes.
	IQNPrefix string `yaml:"iqnPrefix"`
	Instance  string `yaml:"instance"`

	// MasterKeyFile holds the key from which all CHAP passwords are derived. NodeKeyFile holds
	// this node's key.
	MasterKeyFile string `yaml:"masterKeyFile"`
	NodeKeyFile   string `yaml:"nodeKeyFile"`
	// NVMeAuthentication is "none" if nodes connect over NVMe without keys. The default is "required".
	NVMeAuthentication string `yaml:"nvmeAuthentication"`
	// MasterKeySecret is the Kubernetes Secret that the controller reads or creates if
	// MasterKeyFile does not exist.
	MasterKeySecret string     `yaml:"masterKeySecret"`
	KeyService      KeyService `yaml:"keyService"`
	// Kubeconfig gives a controller or a router that runs in no pod access to the Kubernetes API.
	Kubeconfig string `yaml:"kubeconfig"`

	// HostRoot is where the host's root directory is mounted in the container. It is empty
	// outside a container.
	HostRoot string `yaml:"hostRoot"`
	// StateDir holds stage records and CHAP credentials. RunDir holds lock files.
	StateDir string `yaml:"stateDir"`
	RunDir   string `yaml:"runDir"`

	// HTTPAddress is the IP address and port for metrics, health checks and the status page.
	// There is no authentication. An empty value disables the server.
	HTTPAddress string `yaml:"httpAddress"`
	// VolumeMetricsLimit is the largest number of volumes that have metrics of their own. Zero
	// disables these metrics.
	VolumeMetricsLimit int64 `yaml:"volumeMetricsLimit"`
	// OTLPEndpoint is the OpenTelemetry collector for traces (OTLP over gRPC), as
	// http://HOST:PORT or https://HOST:PORT. An empty value disables tracing.
	OTLPEndpoint string `yaml:"otlpEndpoint"`
	// Events enables reporting conditions as Kubernetes events, if the controller runs in a pod.
	Events bool `yaml:"events"`

	// DeleteForeignSnapshots applies to snapshots that other tools created. If it is true, the
	// driver destroys such snapshots once their volume is deleted. Snapshots with clones or ZFS
	// holds are never destroyed.
	DeleteForeignSnapshots bool `yaml:"deleteForeignSnapshots"`
	// CloseParents keeps the host's users out of each parent's directory, and so out of the volumes in it.
	CloseParents bool `yaml:"closeParents"`
	// DefaultKeepDeleted is how long the trash keeps a deleted volume without the parameter keepDeleted. Zero destroys it at once.
	DefaultKeepDeleted time.Duration `yaml:"defaultKeepDeleted"`
	// AllowUnsafeCounters measures the I/O of volumes in a version of OpenZFS whose counters can corrupt kernel memory.
	AllowUnsafeCounters bool `yaml:"allowUnsafeCounters"`
	// AllowUnsafeCloning leaves block cloning on in a version of OpenZFS that can return wrong data with it.
	AllowUnsafeCloning bool `yaml:"allowUnsafeCloning"`
	// ImportFrom lists the parent datasets of other CSI drivers whose volumes a cluster may import. It must never be among
	// the shared settings, because a router could then reach datasets that this host has not offered.
	ImportFrom []string `yaml:"importFrom"`

	// OperationTimeout is the time limit for a call that changes a pool or kernel state.
	OperationTimeout time.Duration `yaml:"operationTimeout"`
	// ReconcileInterval sets how often the controller reconciles exports. It also sets how often
	// a node cleans up after volumes that are no longer staged.
	ReconcileInterval time.Duration `yaml:"reconcileInterval"`
	// ISCSIOutage is how long a node queues I/O for an unreachable target before the I/O fails.
	// It also applies to NVMe. A change affects only new sessions.
	ISCSIOutage time.Duration `yaml:"iscsiOutage"`
	// TrimInterval sets how often a node trims each writable filesystem on a disk. Zero disables it.
	TrimInterval time.Duration `yaml:"trimInterval"`
	// TuneVolumes lets a node raise the request size and the readahead of its volumes.
	TuneVolumes bool `yaml:"tuneVolumes"`
	// Isolation is a setting of the node service.
	Isolation Isolation `yaml:"isolation"`

	LogLevel  string `yaml:"logLevel"`
	LogFormat string `yaml:"logFormat"`

	// Warnings describe values that are accepted only for compatibility.
	Warnings []string `yaml:"-"`
	Origin   Origin   `yaml:"-"`
}

// Ephemeral holds a node's settings and limits for ephemeral volumes.
type Ephemeral struct {
	// Pool is the name of the pool for ephemeral volumes. If it is empty, ephemeral volumes are
	// disabled. A controller reads this setting only to check the cluster's CSIDriver object.
	Pool string `yaml:"pool"`
	// DefaultBytes is the size of a volume if the pod does not specify a size. MaxBytes is the
	// largest size allowed.
	DefaultBytes int64 `yaml:"defaultBytes"`
	MaxBytes     int64 `yaml:"maxBytes"`
	// MaxVolumes limits the number of ephemeral volumes on the node.
	MaxVolumes int64 `yaml:"maxVolumes"`
}

// Default returns the default settings.
func Default() Config {
	return Config{
		Endpoint:   "unix:///run/tarn/csi.sock",
		Mode:       All,
		DriverName: DefaultDriverName,

		ControllerEndpoint: "unix:///run/tarn/csi.sock",

		KMSKeyFile:         "/etc/tarn/kms.keys",
		Events:             true,
		Protocols:          volume.DefaultProtocols(),
		Ephemeral:          Ephemeral{DefaultBytes: 1 << 30, MaxBytes: 10 << 30, MaxVolumes: 20},
		KeyService:         KeyService{ConfigMap: "tarn-key-service", NodeAccount: "tarn-node", HostAccount: "tarn-controller"},
		Directory:          defaultDirectory(),
		Replication:        Replication{Port: DefaultReplicationPort},
		StateDir:           "/var/lib/tarn",
		RunDir:             "/run/tarn",
		OperationTimeout:   2 * time.Minute,
		ReconcileInterval:  time.Minute,
		ISCSIOutage:        defaultOutage,
		TrimInterval:       24 * time.Hour,
		TuneVolumes:        true,
		CloseParents:       true,
		DefaultKeepDeleted: volume.DefaultKeepDeleted,
		Isolation:          Isolation{Enabled: true},
		LogLevel:           "info",
		LogFormat:          "text",
	}
}

var (
	domain        = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]*[a-z0-9])?\.)+[a-z0-9]([a-z0-9-]*[a-z0-9])?$`)
	letterAtEnds  = regexp.MustCompile(`^[a-z].*[a-z]$`)
	parentPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.:-]*(/[A-Za-z0-9_.:][A-Za-z0-9_.: -]*)+$`)
)

// maxParent is the maximum length of a parent dataset's name. ZFS limits a full name to 255
// bytes (ZFS_MAX_DATASET_NAME_LEN). The remaining bytes are reserved for the volume and
// snapshot names that Tarn appends.
const maxParent = 80

// Complete fills in the defaults that depend on other settings, then validates the
// configuration. An error includes the invalid setting, its value and the allowed values.
func (c *Config) Complete() error {
	c.warnOfMistakes()
	if !slices.Contains([]string{All, Controller, Node, Router}, c.Mode) {
		return invalidSetting("mode", c.Mode, "all, controller, node or router")
	}
	// csi.v0 requires a letter at both ends, and Kubernetes requires lower case.
	if len(c.DriverName) > 63 || !domain.MatchString(c.DriverName) || !letterAtEnds.MatchString(c.DriverName) {
		return invalidSetting("driverName", c.DriverName, "a reversed domain of at most 63 lower-case letters, digits, '-' and '.', with a letter at both ends")
	}
	if len(c.Protocols) == 0 {
		return invalidSetting("protocols", "", ProtocolChoices())
	}
	for _, p := range c.Protocols {
		if !slices.Contains(volume.Protocols(), p) {
			return invalidSetting("protocols", p, ProtocolChoices())
		}
	}
	if _, err := SocketPath(c.Endpoint); err != nil {
		return err
	}
	if err := cmp.Or(c.completeHTTP(), c.checkImportFrom()); err != nil {
		return err
	}
	if u, err := url.Parse(c.OTLPEndpoint); c.OTLPEndpoint != "" &&
		(err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Port() == "" || strings.Trim(u.Path, "/") != "" || u.User != nil || u.RawQuery != "") {
		return invalidSetting("otlpEndpoint", c.OTLPEndpoint, "http://HOST:PORT or https://HOST:PORT, such as http://127.0.0.1:4317")
	}
	// Reject the logrus levels "fatal" and "panic", because they would hide every error message.
	if level, err := logrus.ParseLevel(c.LogLevel); err != nil || level < logrus.ErrorLevel {
		return invalidSetting("logLevel", c.LogLevel, "debug, info, warning or error")
	}
	if c.LogFormat != "text" && c.LogFormat != "json" {
		return invalidSetting("logFormat", c.LogFormat, "text or json")
	}
	if c.OperationTimeout < time.Second || c.OperationTimeout > time.Hour {
		return invalidSetting("operationTimeout", c.OperationTimeout.String(), "from 1s to 1h")
	}
	if c.ReconcileInterval < time.Second || c.ReconcileInterval > 24*time.Hour {
		return invalidSetting("reconcileInterval", c.ReconcileInterval.String(), "from 1s to 24h")
	}
	if c.TrimInterval < 0 || c.TrimInterval > 90*24*time.Hour {
		return invalidSetting("trimInterval", c.TrimInterval.String(), "up to 90d, or 0 to disable trimming")
	}
	// A number without a unit would be read as seconds, although it probably means days.
	if c.DefaultKeepDeleted != 0 && (c.DefaultKeepDeleted < time.Hour || c.DefaultKeepDeleted > volume.MaxKeepDeleted) {
		return invalidSetting("defaultKeepDeleted", c.DefaultKeepDeleted.String(), "0, or a duration with a unit from 1h to 3650d, such as 7d")
	}
	if err := checkOutage("iscsiOutage", c.ISCSIOutage); err != nil {
		return err
	}
	if c.IQNPrefix == "" {
		c.IQNPrefix = "iqn.2026-01." + c.DriverName
	}
	if c.Instance == "" {
		c.Instance = "tarn"
	}
	if c.MasterKeyFile == "" {
		c.MasterKeyFile = filepath.Join(c.StateDir, "master.key")
	}
	if c.NodeKeyFile == "" {
		c.NodeKeyFile = filepath.Join(c.StateDir, "node.key")
	}
	for _, path := range []struct{ name, value string }{
		{"stateDir", c.StateDir}, {"runDir", c.RunDir}, {"masterKeyFile", c.MasterKeyFile}, {"nodeKeyFile", c.NodeKeyFile}, {"hostRoot", c.HostRoot},
	} {
		if !filepath.IsAbs(path.value) && (path.name != "hostRoot" || path.value != "") {
			return invalidSetting(path.name, path.value, "an absolute path")
		}
	}
	if _, err := c.Naming(); err != nil {
		return fmt.Errorf("iqnPrefix, instance: %w", err)
	}
	if _, err := c.Networks(); err != nil {
		return err
	}
	if err := c.checkIsolation(); err != nil {
		return err
	}
	if c.MaxVolumesPerNode < 0 {
		return invalidSetting("maxVolumesPerNode", strconv.FormatInt(c.MaxVolumesPerNode, 10), "a number of volumes, or 0 for no limit")
	}
	if c.VolumeMetricsLimit < 0 {
		return invalidSetting("volumeMetricsLimit", strconv.FormatInt(c.VolumeMetricsLimit, 10), "a number of volumes, or 0 to disable their metrics")
	}
	if err := checkTopology(c.Topology); err != nil {
		return err
	}
	if err := c.checkZoneFromLabel(); err != nil {
		return err
	}
	if err := cmp.Or(c.deriveFromHosts(), c.checkReplacedSettings()); err != nil {
		return err
	}
	if err := c.checkRouter(); err != nil {
		return err
	}
	c.completeLocalOnly()
	if err := c.completePools(); err != nil {
		return err
	}
	if err := c.checkRetiredPools(); err != nil {
		return err
	}
	if err := c.completeKMS(); err != nil {
		return err
	}
	if err := c.completeCluster(); err != nil {
		return err
	}
	if err := c.checkEphemeral(); err != nil {
		return err
	}
	if err := c.checkDirectory(); err != nil {
		return err
	}
	if err := c.checkReplication(); err != nil {
		return err
	}
	if err := c.completeBackup(); err != nil {
		return err
	}
	return c.completeNode()
}

func (c *Config) checkEphemeral() error {
	if _, err := SocketPath(c.ControllerEndpoint); err != nil {
		return fmt.Errorf("controllerEndpoint: %w", err)
	}
	e := c.Ephemeral
	known := func(p Pool) bool { return p.Name == e.Pool }
	switch {
	case e.MaxBytes < volume.MinBytes || e.MaxBytes > volume.MaxBytes:
		return invalidSetting("ephemeral.maxBytes", strconv.FormatInt(e.MaxBytes, 10), fmt.Sprintf("from %s to %s", volume.Size(volume.MinBytes), volume.Size(volume.MaxBytes)))
	case e.DefaultBytes < volume.MinBytes || e.DefaultBytes > e.MaxBytes:
		return invalidSetting("ephemeral.defaultBytes", strconv.FormatInt(e.DefaultBytes, 10), fmt.Sprintf("from %s to ephemeral.maxBytes (%s)", volume.Size(volume.MinBytes), volume.Size(e.MaxBytes)))
	case e.MaxVolumes < 1:
		return invalidSetting("ephemeral.maxVolumes", strconv.FormatInt(e.MaxVolumes, 10), "at least 1; to disable ephemeral volumes, leave ephemeral.pool empty")
	case e.Pool != "" && !volume.ValidPool(e.Pool):
		return invalidSetting("ephemeral.pool", e.Pool, "the name of a pool in the controller's configuration")
	case e.Pool != "" && c.Mode == All && !slices.ContainsFunc(c.Pools, known):
		return invalidSetting("ephemeral.pool", e.Pool, "the name of a configured pool")
	}
	return nil
}

// completeHTTP validates HTTPAddress. If the value is only a port number, completeHTTP
// prepends the loopback address.
func (c *Config) completeHTTP() error {
	if c.HTTPAddress == "" {
		return nil
	}
	address := c.HTTPAddress
	if !strings.Contains(address, ":") {
		address = "127.0.0.1:" + address
	}
	host, port, err := net.SplitHostPort(address)
	_, portErr := strconv.ParseUint(port, 10, 16)
	if err == nil && host != "" {
		_, err = netip.ParseAddr(host)
	}
	if err != nil || portErr != nil {
		return invalidSetting("httpAddress", c.HTTPAddress, "a port of the loopback address from 1 to 65535, such as 9805, or ADDRESS:PORT with a literal address; :9805 listens on all addresses")
	}
	c.HTTPAddress = address
	return nil
}

const addressAdvice = "write an address such as 192.0.2.10 or 2001:db8::10, without a port or prefix length"

func (c *Config) completeNode() error {
	if !c.HasNode() {
		return nil
	}
	if c.NodeName == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("cannot read the host name: %w: set --node-name", err)
		}
		c.NodeName = host
	}
	if _, err := volume.NodeName(c.NodeName); err != nil {
		return fmt.Errorf("nodeName: %w", err)
	}
	for _, a := range c.NodeAddresses {
		if _, err := volume.ParseAddress(a); err != nil {
			return fmt.Errorf("nodeAddresses: %w: %s", err, addressAdvice)
		}
	}
	for _, a := range c.PortalHints {
		if _, err := volume.ParseAddress(a); err != nil {
			return fmt.Errorf("portalHints (--address): %w: %s", err, addressAdvice)
		}
	}
	return nil
}

func invalidSetting(setting, value, want string) error {
	return fault.New(fault.Invalid, "%s is %q; it must be %s", setting, volume.Printable(value), want)
}

// Naming returns the naming scheme for iSCSI targets and initiators.
func (c *Config) Naming() (volume.IQNScheme, error) {
	return volume.NewIQNScheme(c.IQNPrefix, c.Instance)
}

// Networks returns NodeNetworks as prefixes.
func (c *Config) Networks() ([]netip.Prefix, error) {
	var list []netip.Prefix
	for _, s := range c.NodeNetworks {
		p, ok := input.Network(s)
		if !ok {
			return nil, invalidSetting("nodeNetworks", s, wantNodeNetwork(s))
		}
		list = append(list, p)
	}
	return list, nil
}

// wantNodeNetwork describes a valid item of nodeNetworks, with the networks that an invalid one may
// stand for.
func wantNodeNetwork(invalid string) string {
	nearest, ok := input.NearestNetwork(invalid)
	if !ok {
		return "a network such as 192.0.2.0/24"
	}
	address, _, _ := strings.Cut(invalid, "/")
	if host, _ := input.NearestNetwork(address); host.Addr() != nearest.Addr() {
		return fmt.Sprintf("a network: write %s, or %s for only this address", nearest, host)
	}
	return "a network such as 192.0.2.0/24: write " + nearest.String()
}

// SocketPath returns the path in an endpoint of the form unix:///path, unix:/path or /path.
func SocketPath(endpoint string) (string, error) {
	path := strings.TrimPrefix(strings.TrimPrefix(endpoint, "unix:"), "//")
	const maxSocketPath = 107 // size of sun_path without the final NUL, see unix(7)
	if !filepath.IsAbs(path) || len(path) > maxSocketPath || filepath.Clean(path) == "/" || strings.ContainsRune(path, 0) {
		return "", invalidSetting("endpoint", endpoint, fmt.Sprintf("unix:///PATH with an absolute path of at most %d bytes", maxSocketPath))
	}
	return filepath.Clean(path), nil
}

// Serves reports whether a protocol is enabled.
func (c *Config) Serves(protocol string) bool { return slices.Contains(c.Protocols, protocol) }

// ProtocolChoices lists the values of the setting `protocols`, for a message.
func ProtocolChoices() string {
	return strings.Join(volume.DefaultProtocols(), ", ") + " or both, and optionally " + volume.NVMe
}

// UsesCredentials reports whether the nodes of an enabled protocol present a password.
func (c *Config) UsesCredentials() bool {
	return !c.LocalOnly && slices.ContainsFunc(c.Protocols, func(name string) bool { return volume.ProtocolNamed(name).Credentials })
}

// NeedsCHAPKey reports whether any pool uses derived CHAP passwords.
func (c *Config) NeedsCHAPKey() bool {
	return c.UsesCredentials() && slices.ContainsFunc(c.Pools, func(p Pool) bool { return p.CHAP == volume.CHAPDerived })
}
