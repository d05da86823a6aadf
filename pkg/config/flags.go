package config

import (
	"net"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// endpointVariable is the environment variable in which an orchestrator passes the socket.
// It overrides the configuration file, but not --endpoint.
const endpointVariable = "CSI_ENDPOINT"

// Flags holds the settings from the command line. Flags that are set override the file.
type Flags struct {
	file      string
	pools     []string
	kms       []string
	addresses []string
	chapMode  string
	values    Config
	set       *pflag.FlagSet

	defaultFile string
}

// Bind adds the configuration flags to set.
func Bind(set *pflag.FlagSet) *Flags {
	f := &Flags{values: Default(), set: set, defaultFile: DefaultFile}
	v := &f.values
	set.StringVar(&f.file, "config", "", "configuration file (default: "+DefaultFile+", unless --pool or --mode node is given)")
	set.StringVar(&v.Endpoint, "endpoint", v.Endpoint, "CSI socket of the daemon; can also be set with $"+endpointVariable)
	set.StringVar(&v.Mode, "mode", v.Mode, "CSI services to run: controller (on the storage host), node, all for both, or router (for many storage hosts)")
	set.StringVar(&v.DriverName, "driver-name", v.DriverName, "CSI driver name; also marks the owner of the parent datasets")
	set.StringSliceVar(&v.Protocols, "protocols", v.Protocols, "protocols to enable: "+ProtocolChoices())
	set.BoolVar(&v.LocalOnly, "local-only", false, "serve volumes only to this machine, which then needs no NFS server and no iSCSI")
	set.StringVar(&v.NodeName, "node-name", v.NodeName, "name of this node (default: the host name)")
	set.StringSliceVar(&v.NodeAddresses, "node-address", nil, "IP address from which this node connects to the storage host; repeatable (default: detected from the route to --address)")
	set.StringSliceVar(&v.NodeNetworks, "node-network", nil, "network (CIDR) that node addresses must be in; repeatable")
	set.Int64Var(&v.MaxVolumesPerNode, "max-volumes-per-node", 0, "maximum number of volumes published to a node; 0 leaves the limit to the orchestrator")
	set.StringToStringVar(&v.Topology, "topology", nil, "topology segment of this node, as KEY=VALUE; repeatable")
	set.StringVar(&v.ControllerEndpoint, "controller-endpoint", v.ControllerEndpoint, "controller socket through which a node on the storage host creates ephemeral volumes")
	set.StringVar(&v.Ephemeral.Pool, "ephemeral-pool", "", "pool for ephemeral volumes of pods (default: ephemeral volumes are disabled)")
	set.Int64Var(&v.Ephemeral.DefaultBytes, "ephemeral-default-bytes", v.Ephemeral.DefaultBytes, "size of an ephemeral volume if the pod does not specify a size")
	set.Int64Var(&v.Ephemeral.MaxBytes, "ephemeral-max-bytes", v.Ephemeral.MaxBytes, "maximum size of an ephemeral volume")
	set.Int64Var(&v.Ephemeral.MaxVolumes, "ephemeral-max-volumes", v.Ephemeral.MaxVolumes, "maximum number of ephemeral volumes on this node")
	set.StringSliceVar(&f.pools, "pool", nil, "pool name and the ZFS dataset under which its volumes are created, as NAME=PARENT (such as tank=tank/csi); repeatable")
	set.StringSliceVar(&v.ImportFrom, "import-from", nil, "parent dataset of another CSI driver whose volumes a cluster may import; repeatable")
	set.StringSliceVar(&v.RetiredPools, "retired-pool", nil, "name of a former pool whose volumes count as deleted; repeatable")
	set.StringSliceVar(&f.addresses, "address", nil, "IP address of the storage host, on which it serves the pools given by --pool; repeatable")
	set.StringVar(&f.chapMode, "chap", string(volume.CHAPDerived), "source of iSCSI passwords for the pools given by --pool: derived (from the master key), secrets or none")
	set.StringSliceVar(&f.kms, "kms", nil, "KMS v2 plugin for encrypted volumes, as NAME=ENDPOINT (such as local=unix:///run/tarn/kms.sock); repeatable")
	set.StringVar(&v.IQNPrefix, "iqn-prefix", v.IQNPrefix, "prefix of iSCSI names (default: iqn.2026-01.DRIVER-NAME)")
	set.StringVar(&v.Instance, "instance", v.Instance, "name that distinguishes this Tarn installation from others (default: tarn)")
	set.StringVar(&v.MasterKeyFile, "master-key-file", v.MasterKeyFile, "file of the CHAP master key (default: master.key in the state directory)")
	set.StringVar(&v.NodeKeyFile, "node-key-file", v.NodeKeyFile, "file of this node's CHAP key (default: node.key in the state directory)")
	set.StringVar(&v.HostRoot, "host-root", v.HostRoot, "path at which the host's root directory is mounted, when running in a container")
	set.StringVar(&v.StateDir, "state-dir", v.StateDir, "directory for keys, CHAP credentials and records of staged volumes")
	set.StringVar(&v.RunDir, "run-dir", v.RunDir, "directory for lock files")
	set.StringVar(&v.HTTPAddress, "http-address", v.HTTPAddress, "PORT (on loopback) or ADDRESS:PORT for metrics, health checks and the status page (default: disabled)")
	set.Int64Var(&v.VolumeMetricsLimit, "volume-metrics-limit", 0, "maximum number of volumes with their own metrics of I/O and space; 0 disables these metrics")
	set.StringVar(&v.OTLPEndpoint, "otlp-endpoint", v.OTLPEndpoint, "OpenTelemetry collector for traces, as http://HOST:PORT (default: disabled)")
	set.BoolVar(&v.Events, "events", v.Events, "report problems as Kubernetes events, if the controller runs in a pod with that permission")
	set.BoolVar(&v.AllowUnsafeCounters, "allow-unsafe-counters", false, "measure the I/O of volumes before OpenZFS 2.2, although that can corrupt kernel memory")
	set.BoolVar(&v.DeleteForeignSnapshots, "delete-foreign-snapshots", false, "destroy other tools' snapshots of deleted volumes, unless they have clones or holds")
	set.DurationVar(&v.DefaultKeepDeleted, "default-keep-deleted", v.DefaultKeepDeleted, "how long a deleted volume without the parameter keepDeleted stays in the trash; 0 destroys it at once")
	set.DurationVar(&v.OperationTimeout, "operation-timeout", v.OperationTimeout, "timeout of a call that changes a pool or kernel state")
	set.DurationVar(&v.ReconcileInterval, "reconcile-interval", v.ReconcileInterval, "how often the controller repairs exports and a node removes leftover sessions")
	set.DurationVar(&v.ISCSIOutage, "iscsi-outage", v.ISCSIOutage, "how long a node waits for an unreachable iSCSI target before I/O fails")
	set.DurationVar(&v.TrimInterval, "trim-interval", v.TrimInterval, "how often a node returns the space of deleted files on iSCSI volumes; 0 disables it")
	set.BoolVar(&v.TuneVolumes, "tune-volumes", v.TuneVolumes, "raise the request size and the readahead of staged volumes, unless you have set them")
	set.StringVar(&v.LogLevel, "log-level", v.LogLevel, "log level: debug, info, warning or error")
	set.StringVar(&v.LogFormat, "log-format", v.LogFormat, "log format: text or json")
	v.bindCluster(set)
	AcceptForms(set)
	return f
}

// Load merges defaults, file, environment and flags, and validates the result.
func (f *Flags) Load() (Config, error) {
	c := Default()
	if err := f.readEnvironment(); err != nil {
		return Config{}, err
	}
	if c.Origin.File = f.chooseFile(); c.Origin.File != "" {
		if err := c.Read(c.Origin.File); err != nil {
			return Config{}, err
		}
	}
	inFile := c.digests()
	if e := os.Getenv(endpointVariable); e != "" {
		c.Endpoint = e
	}
	if err := f.overlay(&c); err != nil {
		return Config{}, err
	}
	c.normalize()
	c.Origin.Flags = changedKeys(inFile, c.digests())
	err := c.CompleteOnHost()
	return c, err
}

// CompleteOnHost calls Complete, and then removes the addresses of other hosts from movable pools.
func (c *Config) CompleteOnHost() error {
	defaults := Default()
	c.Origin.Explicit = changedKeys(defaults.digests(), c.digests())
	if err := c.Complete(); err != nil {
		return err
	}
	return c.keepOwnAddresses(net.InterfaceAddrs)
}

// overlay copies the flags that were set on the command line to c.
func (f *Flags) overlay(c *Config) error {
	v := f.values
	for name, apply := range map[string]func(){
		"endpoint":                 func() { c.Endpoint = v.Endpoint },
		"mode":                     func() { c.Mode = v.Mode },
		"driver-name":              func() { c.DriverName = v.DriverName },
		"protocols":                func() { c.Protocols = v.Protocols },
		"local-only":               func() { c.LocalOnly = v.LocalOnly },
		"node-name":                func() { c.NodeName = v.NodeName },
		"node-address":             func() { c.NodeAddresses = v.NodeAddresses },
		"node-network":             func() { c.NodeNetworks = v.NodeNetworks },
		"max-volumes-per-node":     func() { c.MaxVolumesPerNode = v.MaxVolumesPerNode },
		"import-from":              func() { c.ImportFrom = v.ImportFrom },
		"retired-pool":             func() { c.RetiredPools = v.RetiredPools },
		"topology":                 func() { c.Topology = v.Topology },
		"controller-endpoint":      func() { c.ControllerEndpoint = v.ControllerEndpoint },
		"ephemeral-pool":           func() { c.Ephemeral.Pool = v.Ephemeral.Pool },
		"ephemeral-default-bytes":  func() { c.Ephemeral.DefaultBytes = v.Ephemeral.DefaultBytes },
		"ephemeral-max-bytes":      func() { c.Ephemeral.MaxBytes = v.Ephemeral.MaxBytes },
		"ephemeral-max-volumes":    func() { c.Ephemeral.MaxVolumes = v.Ephemeral.MaxVolumes },
		"iqn-prefix":               func() { c.IQNPrefix = v.IQNPrefix },
		"instance":                 func() { c.Instance = v.Instance },
		"master-key-file":          func() { c.MasterKeyFile = v.MasterKeyFile },
		"node-key-file":            func() { c.NodeKeyFile = v.NodeKeyFile },
		"kubeconfig":               func() { c.Kubeconfig = v.Kubeconfig },
		"master-key-secret":        func() { c.MasterKeySecret = v.MasterKeySecret },
		"key-service-port":         func() { c.KeyService.Port = v.KeyService.Port },
		"key-service-address":      func() { c.KeyService.Addresses = v.KeyService.Addresses },
		"key-service-config-map":   func() { c.KeyService.ConfigMap = v.KeyService.ConfigMap },
		"key-service-node-account": func() { c.KeyService.NodeAccount = v.KeyService.NodeAccount },
		"key-service-dir":          func() { c.KeyService.Dir = v.KeyService.Dir },
		"key-service-host-account": func() { c.KeyService.HostAccount = v.KeyService.HostAccount },
		"host-name":                func() { c.HostName = v.HostName },
		"ca-secret":                func() { c.CASecret = v.CASecret },
		"kms-key-file":             func() { c.KMSKeyFile = v.KMSKeyFile },
		"host-root":                func() { c.HostRoot = v.HostRoot },
		"state-dir":                func() { c.StateDir = v.StateDir },
		"run-dir":                  func() { c.RunDir = v.RunDir },
		"volume-metrics-limit":     func() { c.VolumeMetricsLimit = v.VolumeMetricsLimit },
		"http-address":             func() { c.HTTPAddress = v.HTTPAddress },
		"otlp-endpoint":            func() { c.OTLPEndpoint = v.OTLPEndpoint },
		"events":                   func() { c.Events = v.Events },
		"allow-unsafe-counters":    func() { c.AllowUnsafeCounters = v.AllowUnsafeCounters },
		"delete-foreign-snapshots": func() { c.DeleteForeignSnapshots = v.DeleteForeignSnapshots },
		"default-keep-deleted":     func() { c.DefaultKeepDeleted = v.DefaultKeepDeleted },
		"operation-timeout":        func() { c.OperationTimeout = v.OperationTimeout },
		"reconcile-interval":       func() { c.ReconcileInterval = v.ReconcileInterval },
		"iscsi-outage":             func() { c.ISCSIOutage = v.ISCSIOutage },
		"trim-interval":            func() { c.TrimInterval = v.TrimInterval },
		"tune-volumes":             func() { c.TuneVolumes = v.TuneVolumes },
		"log-level":                func() { c.LogLevel = v.LogLevel },
		"log-format":               func() { c.LogFormat = v.LogFormat },
	} {
		if f.set.Changed(name) {
			apply()
		}
	}
	if len(f.pools) > 0 && len(c.Pools) > 0 {
		return fault.New(fault.Invalid, "pools are given by --pool and by the file: define pools in only one place")
	}
	for _, p := range f.pools {
		name, parent, ok := strings.Cut(p, "=")
		if !ok {
			return fault.New(fault.Invalid, "--pool is %q; it must be NAME=PARENT, such as tank=tank/csi", p)
		}
		c.Pools = append(c.Pools, Pool{Name: name, Parent: parent, Addresses: f.addresses, CHAP: volume.CHAPMode(f.chapMode)})
	}
	if input.Word(c.Mode) == Node && len(f.addresses) > 0 {
		c.PortalHints = f.addresses
	} else if len(f.addresses) > 0 && len(f.pools) == 0 {
		return fault.New(fault.Invalid, "--address requires --pool: in a configuration file, set addresses for each pool")
	}
	if f.set.Changed("chap") && len(f.pools) == 0 {
		return fault.New(fault.Invalid, "--chap requires --pool: in a configuration file, set chap for each pool")
	}
	return c.addKMS(f.kms)
}
