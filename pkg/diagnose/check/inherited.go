package check

import (
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// inheritedProperties returns a finding for each property of the parent that harms the volumes
// that inherit it.
func (c *Checker) inheritedProperties(parent zfs.Dataset) []Finding {
	nfs := c.cfg.Serves(volume.NFS)
	var list []Finding
	for _, rule := range []struct {
		property, good string
		// bad is the only harmful value. If it is empty, every value but good is harmful.
		bad     string
		applies bool
		finding func(name, advice, format string, args ...any) Finding
		effect  string
	}{
		{"readonly", "off", "", true, fail, "volumes cannot be created or written"},
		{"zoned", "off", "", nfs, fail, "this host cannot mount or export volumes"},
		{"sync", "standard", "disabled", true, warn, "a crash of this host loses writes that pods consider stored"},
		{"snapdir", "hidden", "visible", nfs, warn, "pods see a read-only directory .zfs, which breaks fsGroup and programs that need an empty volume"},
		{"sharesmb", "off", "", nfs, warn, "Samba can share volumes that older versions of Tarn created"},
		{"copies", "2", "3", len(c.cfg.KMS) > 0, warn, "ZFS keeps only 2 copies of the data of encrypted volumes"},
	} {
		value, known := parent.Value(rule.property)
		if known && rule.applies && value != rule.good && (rule.bad == "" || value == rule.bad) {
			list = append(list, rule.finding(rule.property+" of "+parent.Name, "zfs set "+rule.property+"="+rule.good+" "+parent.Name, "%s, so %s", value, rule.effect))
		}
	}
	if value, _ := parent.Value("casesensitivity"); nfs && value == "insensitive" {
		list = append(list, warn("casesensitivity of "+parent.Name, "use a parent that was created with -o casesensitivity=sensitive", "insensitive, so pods cannot create both the files a and A"))
	}
	return list
}
