package check

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func TestInheritedPropertiesAreNamedWithTheirRemedy(t *testing.T) {
	c := newTestChecker(t, files{}, nil)
	c.cfg.KMS = []config.KMS{{Name: "local"}}
	findings := func(setting string) []Finding {
		name, value, _ := strings.Cut(setting, "=")
		return c.inheritedProperties(zfs.NewDataset("tank/csi", map[string]zfs.Property{name: {Value: value, Source: "inherited"}}))
	}
	for setting, status := range map[string]Status{
		"readonly=on": Fail, "zoned=on": Fail, "sync=disabled": Warn, "snapdir=visible": Warn, "sharesmb=on": Warn, "copies=3": Warn, "casesensitivity=insensitive": Warn,
	} {
		name, _, _ := strings.Cut(setting, "=")
		want(t, named(t, findings(setting), name+" of tank/csi"), status, name+"=")
	}
	for setting := range strings.FieldsSeq("readonly=off sync=always snapdir=disabled copies=1 casesensitivity=mixed") {
		if list := findings(setting); len(list) > 0 {
			t.Errorf("%s: %v", setting, list)
		}
	}
}
