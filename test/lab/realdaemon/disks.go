package realdaemon

import (
	"cmp"
	"os"
)

// AllProtocols is the value of --protocols that includes NVMe.
const AllProtocols = "nfs,iscsi,nvme"

// DiskProtocol returns the protocol of the tests' disks. TARN_DISK_PROTOCOL selects it.
func DiskProtocol() string { return cmp.Or(os.Getenv("TARN_DISK_PROTOCOL"), "iscsi") }

// SettingsFor returns the lines of a configuration file that enable a protocol on the guests of TARN_IMAGE.
func SettingsFor(protocol string) string {
	if protocol != "nvme" {
		return ""
	}
	settings := "protocols: [" + AllProtocols + "]\n"
	if cmp.Or(os.Getenv("TARN_IMAGE"), "bookworm") == "bookworm" { // its kernel has no DH-HMAC-CHAP
		settings += "nvmeAuthentication: none\n"
	}
	return settings
}

// Enable gives the daemon a configuration file, if the protocol needs one.
func (d *Daemon) Enable(protocol string) error {
	if settings := SettingsFor(protocol); settings != "" {
		return d.Configure(settings)
	}
	return nil
}
