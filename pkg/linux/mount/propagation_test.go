package mount

import "testing"

// On this node, /var/lib/kubelet is bind-mounted from another disk and also onto itself.
func TestPropagatedMounts(t *testing.T) {
	root := Info{Target: "/", Root: "/", Major: 8, Minor: 1, ID: 1, ParentID: 0}
	data := Info{Target: "/data", Root: "/", Major: 8, Minor: 2, ID: 2, ParentID: 1}
	kubelet := Info{Target: "/var/lib/kubelet", Root: "/kubelet", Major: 8, Minor: 2, ID: 3, ParentID: 1}
	itself := Info{Target: "/var/lib/kubelet", Root: "/kubelet", Major: 8, Minor: 2, ID: 4, ParentID: 3}
	staged := Info{Target: "/var/lib/kubelet/v", Root: "/", Major: 8, Minor: 16, ID: 5, ParentID: 4}
	below := Info{Target: "/var/lib/kubelet/v", Root: "/", Major: 8, Minor: 16, ID: 6, ParentID: 3}
	there := Info{Target: "/data/kubelet/v", Root: "/", Major: 8, Minor: 16, ID: 7, ParentID: 2}
	again := Info{Target: "/var/lib/kubelet/v", Root: "/", Major: 8, Minor: 16, ID: 8, ParentID: 5}
	pod := Info{Target: "/var/lib/kubelet/pod", Root: "/", Major: 8, Minor: 16, ID: 9, ParentID: 4}
	table := []Info{root, data, kubelet, itself, below, staged, there, again, pod}
	for name, c := range map[string]struct {
		one  Info
		want bool
	}{"elsewhere": {there, true}, "covered": {below, true}, "mounted twice": {again, false}, "a pod's": {pod, false}, "the disk's own": {data, false}} {
		if got := IsPropagatedCopy(table, staged, c.one); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
	if here := MountsAt(table, "/var/lib/kubelet/v"); len(here) != 2 || here[0].ID != staged.ID || here[1].ID != again.ID {
		t.Errorf("at the staging path are %+v", here)
	}
	// The same directory is bind-mounted repeatedly at one target.
	layers := []Info{root}
	for n := range 4 {
		layers = append(layers, Info{Target: "/t", Root: "/", Minor: 40, ID: n + 2, ParentID: n + 1})
	}
	if here := MountsAt(layers, "/t"); len(here) != 4 {
		t.Errorf("got %+v, want four stacked mounts", here)
	}
}
