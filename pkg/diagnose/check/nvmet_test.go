package check

import (
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestNVMeTargetAuthentication(t *testing.T) {
	built := func(option string) files {
		return files{"proc/sys/kernel/osrelease": "6.x\n", "boot/config-6.x": option + "\n"}
	}
	with := func(setting string, mode volume.CHAPMode) func(*Checker) Finding {
		return func(c *Checker) Finding {
			c.cfg.NVMeAuthentication, c.cfg.Pools = setting, []config.Pool{{CHAP: mode}}
			return c.nvmetAuthentication()
		}
	}
	old := built("# CONFIG_NVME_TARGET_AUTH is not set")
	checkRows(t, []row{
		{"Debian 13", built("CONFIG_NVME_TARGET_AUTH=y"), nil, OK, []string{"supports"}},
		{"Debian 12", old, nil, Fail, []string{"nvmeAuthentication: none", "iSCSI"}},
		{"unknown", nil, nil, OK, []string{"not tested"}},
	}, with("", volume.CHAPDerived))
	checkRows(t, []row{{"disabled", old, nil, Warn, []string{"is off"}}}, with("none", volume.CHAPDerived))
	checkRows(t, []row{{"no passwords", old, nil, OK, []string{"not needed"}}}, with("", volume.CHAPNone))
}

func TestNVMePort(t *testing.T) {
	const dir = "sys/kernel/config/nvmet/ports/1/"
	at := func(address, port string) files {
		return files{dir + "addr_trtype": "tcp\n", dir + "addr_traddr": address, dir + "addr_trsvcid": port, dir + "subsystems/": ""}
	}
	checkRows(t, []row{
		{"same address", at("192.0.2.10", "4420"), nil, Fail, []string{"nqn.other", "nvmePort"}},
		{"all addresses", at("0.0.0.0", "4420"), nil, Fail, []string{"nqn.other"}},
		{"other port", at("0.0.0.0", "4421"), nil, OK, nil},
	}, func(c *Checker) Finding {
		if err := os.Symlink("../../../subsystems/nqn.other", c.host.path(dir+"subsystems/nqn.other")); err != nil {
			t.Error(err)
		}
		c.cfg.Pools = []config.Pool{{Name: "tank", Addresses: []string{"192.0.2.10"}}}
		return c.nvmetPorts()
	})
}
