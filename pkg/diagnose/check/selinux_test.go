package check

import "testing"

// The files only simulate SELinux.
func TestSELinux(t *testing.T) {
	const store = "var/lib/selinux/targeted/active/ports.local"
	enforcing := files{"sys/fs/selinux/enforce": "1"}
	checkRows(t, []row{
		{"absent", nil, nil, OK, nil},
		{"permissive", files{"sys/fs/selinux/enforce": "0"}, nil, OK, nil},
		{"enforcing", enforcing, nil, Warn, []string{"semanage port -a -t iscsi_port_t -p tcp 860"}},
		{"other labels", enforcing.with(files{store: "portcon tcp 8600 system_u:object_r:iscsi_port_t:s0\nportcon tcp 860 system_u:object_r:ssh_port_t:s0"}), nil, Warn, nil},
		{"labelled", enforcing.with(files{store: "# Do not edit directly.\n\nportcon tcp 860 system_u:object_r:iscsi_port_t:s0\n"}), nil, OK, nil},
	}, func(c *Checker) Finding {
		c.cfg.Directory.Servers = []string{"192.0.2.10:9806"}
		return c.selinux()
	})
	c := newTestChecker(t, enforcing, nil)
	want(t, c.selinux(), OK)
	c.cfg.Pools[0].ISCSIPort = 3261
	want(t, c.selinux(), Warn, "tcp 3261")
}
