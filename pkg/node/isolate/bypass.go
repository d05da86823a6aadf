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

// ciliumUsesNetfilter reports whether Cilium's settings rule out eBPF host routing. Masquerading by iptables does so.
func ciliumUsesNetfilter(root fs.FS) bool {
	s := struct{ EnableHostLegacyRouting, EnableIPv4Masquerade, EnableBPFMasquerade bool }{EnableBPFMasquerade: true}
	text, err := fs.ReadFile(root, ciliumSettings)
	return err == nil && json.Unmarshal(text, &s) == nil && (s.EnableHostLegacyRouting || s.EnableIPv4Masquerade && !s.EnableBPFMasquerade)
}
