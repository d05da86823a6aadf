package zfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestChildrenUsageRunsZFSUnlessTheResponseIsComplete(t *testing.T) {
	response := func(without string) nvlist {
		list := nvlist{"tarn:name": nvlist{"value": "module", "source": "tank/v"}}
		for _, name := range usageNumbers {
			if name != without && isConverted([]byte(name)) {
				list[name] = nvlist{"value": uint64(7)}
			}
		}
		return list
	}
	for name, c := range map[string]struct {
		module module
		want   string
	}{
		"complete":    {fixedModule{list: response("")}, "module"},
		"no objsetid": {fixedModule{list: response("objsetid")}, "command"},
		"an error":    {fixedModule{list: response(""), err: unix.EAGAIN}, "command"},
		"no module":   {nil, "command"},
	} {
		client, _ := scripted(t, map[string]string{"zfs get": "tank\tobjsetid\t1\t-\ntank/v\tobjsetid\t7\t-\ntank/v\ttarn:name\tcommand\tlocal\n"})
		client.module = c.module
		list, err := client.ChildrenUsage(t.Context(), "tank")
		if err != nil || len(list) != 1 {
			t.Fatalf("%s: %v, %v", name, list, err)
		}
		if got, _ := list[0].Own("tarn:name"); got != c.want || list[0].Bytes("objsetid") != 7 {
			t.Errorf("%s: got %v, want it from the %s", name, list, c.want)
		}
	}
}
