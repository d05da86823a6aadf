package isolate

import (
	"encoding/json"
	"io/fs"
)

// ciliumSettings is the file in which Cilium's agent stores its effective settings.
const ciliumSettings = "run/cilium/state/agent-runtime-config.json"

// findBypass returns the name of a network plugin that can forward packets without netfilter, or "".
func findBypass(links []link, root fs.FS) string {
	for _, l := range links {
		switch {
		case l.name == "cilium_host" && !ciliumUsesNetfilter(root):
			return "Cilium without bpf.hostLegacyRouting"
		case l.name == "bpfin.cali":
			return "Calico's eBPF data plane"
		case l.name == "ovn-k8s-mp0":
			return "OVN-Kubernetes"
		}
	}
	return ""
}

// ciliumConfig holds the fields of Cilium's DaemonConfig (pkg/option/config.go) that select the host routing.
type ciliumConfig struct {
	// Cilium 1.20 moved EnableHostLegacyRouting into UnsafeDaemonConfigOption.
	EnableHostLegacyRouting  bool
	UnsafeDaemonConfigOption struct{ EnableHostLegacyRouting bool }

	EnableIPv4Masquerade, EnableIPv6Masquerade, EnableBPFMasquerade bool
}

// ciliumUsesNetfilter reports whether Cilium's settings rule out eBPF host routing. Masquerading by iptables does so.
func ciliumUsesNetfilter(root fs.FS) bool {
	c := ciliumConfig{EnableBPFMasquerade: true}
	if text, err := fs.ReadFile(root, ciliumSettings); err != nil || json.Unmarshal(text, &c) != nil {
		return false
	}
	masqueradesByIptables := (c.EnableIPv4Masquerade || c.EnableIPv6Masquerade) && !c.EnableBPFMasquerade
	return c.EnableHostLegacyRouting || c.UnsafeDaemonConfigOption.EnableHostLegacyRouting || masqueradesByIptables
}
