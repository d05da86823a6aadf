package check

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestNftables(t *testing.T) {
	modules := files{"sys/module/nf_tables/": "", "sys/module/nft_nat/": "", "sys/module/nft_chain_nat/": "", "sys/module/nf_conntrack_netlink/": ""}
	checkRows(t, []row{
		{"complete", modules, nil, OK, nil},
		{"no NAT", modules.without("sys/module/nft_nat/"), nil, Fail, []string{"lacks nft_nat, so", "module package"}},
	}, (*Checker).nftables)
}

func TestForwardingFinding(t *testing.T) {
	want(t, forwardingFinding(0, nil), OK, "not tested")
	want(t, forwardingFinding(2, nil), OK, "pools: 2")
	want(t, forwardingFinding(0, unix.EPERM), Warn, "sudo")
	want(t, forwardingFinding(1, errors.New("see `ip rule`")), Fail, "ip rule", "restart the pods")
}
