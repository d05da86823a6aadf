package check

import (
	"strings"
	"testing"
)

func TestNFSSettings(t *testing.T) {
	conf := func(text string) files { return storageFiles.with(files{"etc/nfs.conf.d/a.conf": text}) }
	const cpu = "sys/devices/system/cpu/cpu"
	fourCPUs := storageFiles.with(files{cpu + "0/": "", cpu + "1/": "", cpu + "2/": "", cpu + "3/": ""})
	checkRows(t, []row{
		{"default threads", fourCPUs, nil, Warn, []string{"--raise-nfs-threads"}},
		{"threads of a small host", fourCPUs.without(cpu + "3/"), nil, OK, nil},
		{"configured threads", fourCPUs.with(files{"etc/nfs.conf": "[nfsd]\nthreads=8\n"}), nil, OK, nil},
		{"threads changed by hand", fourCPUs.with(files{"proc/fs/nfsd/threads": "12\n"}), nil, OK, nil},
		{"defaults", storageFiles, nil, OK, []string{"/var/lib/nfs/etab"}},
		{"state directory", conf("[mountd]\nstate-directory-path=/srv\n"), nil, OK, []string{"/srv/etab"}},
		{"two tables", conf("[exportd]\nstate-directory-path=/srv\n"), nil, Warn, []string{"exportfs writes", "state-directory-path"}},
		{"manage-gids", conf("[mountd]\nmanage-gids=y\n"), nil, Warn, []string{"fsGroup", "manage-gids=n", "/etc/nfs.conf.d/a.conf"}},
		{"not the nodes' version", storageFiles.with(files{"proc/fs/nfsd/versions": "-2 +3 +4 +4.1 -4.2\n"}), nil, Warn, []string{"vers4.2=y", "nfsvers"}},
		{"version ends with a restart", conf("[nfsd]\nvers4.2=off\n"), nil, Warn, []string{"next start", "a.conf sets vers4.2=off"}},
		{"another address", conf("[nfsd]\nhost=192.0.2.11\n"), nil, Warn, []string{"host=192.0.2.11,192.0.2.10"}},
		{"missing rootdir", conf("[exports]\nrootdir=/export\n"), nil, Fail, []string{"rootdir in /etc/nfs.conf.d/a.conf"}},
		{"netlink", storageFiles.with(files{"proc/813/fd/5": "-> /var/lib/nfs/etab"}), nil, Warn, []string{"no-netlink=y"}},
		{"no netlink", storageFiles.with(files{"proc/813/fd/5": "-> /var/lib/nfs/etab", "proc/813/fd/4": "-> /proc/813/net/rpc/nfsd.fh/channel"}), nil, OK, nil},
	}, func(c *Checker) Finding {
		list := collect(t, c.nfsSettings)
		if len(list) != 1 {
			t.Errorf("want one finding: %+v", list)
		}
		return list[0]
	})
}

func TestNFSPath(t *testing.T) {
	table := func(text string) files { return storageFiles.with(files{"var/lib/nfs/etab": text}) }
	checkRows(t, []row{
		{"no other export", storageFiles, healthy(""), OK, []string{"/tank/csi"}},
		{"fsid=0", table("/srv\t198.51.100.0/24(ro,fsid=0)\n"), healthy(""), Fail, []string{"198.51.100.0/24:/srv has fsid=0", "fsid=root", "nfsvers=3"}},
		{"the real root", table("/\t192.0.2.0/24(ro,crossmnt,fsid=0)\n"), healthy(""), Warn, []string{"only the clients"}},
		{"Kerberos above", table("/tank\t*(rw,sec=krb5:krb5p)\n"), healthy(""), Warn, []string{"*:/tank", "sec=sys"}},
		{"Kerberos elsewhere", table("/home\t*(rw,sec=krb5)\n/tank\t*(sec=krb5,rw,sec=sys,ro)\n"), healthy(""), OK, nil},
		{"outside rootdir", storageFiles.with(files{"etc/nfs.conf": "[exports]\nrootdir=/etc\n"}), healthy(""), Fail, []string{"sets rootdir="}},
	}, func(c *Checker) Finding { return named(t, look1(c), "nfs path of tank") })
}

func TestMountdOfAContainer(t *testing.T) {
	rival := storageFiles.with(files{"proc/900/stat": stat("rpc.mountd", "S", "1"), "proc/900/root/": "", "proc/self/root/": ""})
	checkRows(t, []row{
		{"next to the host's", rival, nil, Fail, []string{"also runs in a container (process 900)"}},
		{"alone", rival.without("proc/813/stat"), nil, Fail, []string{"only in a container"}},
		{"with its own network", rival.with(files{"proc/900/ns/net": "", "proc/self/ns/net": ""}), nil, OK, nil},
	}, (*Checker).mountd)
}

func TestISCSIPort(t *testing.T) {
	const target = "iqn.2003-01.org.example:disk"
	portal := func(name string) files {
		return files{strings.Join([]string{"sys/kernel/config/target/iscsi", target, "tpgt_1/np", name, ""}, "/"): ""}
	}
	checkRows(t, []row{
		{"one address", portal("192.0.2.10:3260"), nil, OK, nil},
		{"another port", portal("0.0.0.0:13260"), nil, OK, nil},
		{"all addresses", portal("0.0.0.0:3260"), nil, Fail, []string{target, "iscsiPort"}},
		{"all of both families", portal("[::0]:3260"), nil, Fail, []string{"[::0]:3260"}},
		{"another daemon", files{"proc/9/stat": stat("tgtd", "S", "1")}, nil, Warn, []string{"tgtd"}},
	}, (*Checker).iscsiPorts)
}
