package ha

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

func parse(t *testing.T, text string) *Cluster {
	t.Helper()
	c, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestParseAcceptsWhatPeopleType(t *testing.T) {
	want := parse(t, fakeha.Description+"watchdog: softdog\nnfsLocks: false\ntimeout: 10s")
	text := strings.NewReplacer("\n", "\r\n", "by-id/a0", "by-id//a0", "192.0.2.12", `" 192.0.2.12"`).Replace(fakeha.Description) + "watchdog: SoftDog\nnfsLocks: no\ntimeout: 10 s"
	if got := parse(t, text); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if c := parse(t, fakeha.Description); !c.NFSLocks || c.Watchdog != defaultWatchdog || c.Hosts[1].ReplicationAddress != "192.0.2.11" {
		t.Errorf("the defaults are %+v", c)
	}
	if c, err := Read(filepath.Join(t.TempDir(), "none")); c != nil || err != nil {
		t.Errorf("a missing file gives %v, %v", c, err)
	}
}

func TestParseRefusesWithTheCause(t *testing.T) {
	for _, c := range []struct{ old, changed, want string }{
		{"pool: tank", "pool: tank/csi", "name of a ZFS pool"},
		{"witness:", "witnes:", "use witness"},
		{"192.0.2.12", "192.0.2.11", "use a third machine"},
		{"192.0.2.12", "127.0.0.1", "an IP address"},
		{"192.0.2.11", "192.0.2.10", "same name or address"},
		{"192.0.2.11", `"2001:db8::1"`, "same IP version"},
		{"name: b", "name: A", "same name or address"},
		{"name: b", `name: "b; reboot"`, "uname -n"},
		{"/dev/disk/by-id/a0", "/dev/sda", "stays the same after a reboot"},
		{"/dev/disk/by-id/a0", "/dev/disk/../../etc/passwd", "stays the same after a reboot"},
		{"by-id/a0", "by-id/a1", "twice"},
		{", /dev/disk/by-id/b1", "", "2 and 1 disks"},
		{"1]", "1, /dev/disk/by-id/c]", "pairs"},
		{"witness:", "sharedDisks: true\nwitness:", "remove one of the two"},
		{"witness:", "timeout: 1m\nwitness:", "from 2s to 15s"},
		{"witness:", "watchdog: yes\nwitness:", "softdog"},
		{"witness:", "  - {name: c}\nwitness:", "exactly two"},
	} {
		if _, err := Parse(strings.ReplaceAll(fakeha.Description, c.old, c.changed)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.changed, err, c.want)
		}
	}
}

// wantPlain fails if a valid cluster has a value that could break out of a configuration file.
func wantPlain(t *testing.T, text string) {
	t.Helper()
	c, err := Parse(text)
	if err != nil {
		return
	}
	values := []string{c.Pool, c.Witness, c.Watchdog}
	for _, h := range c.Hosts {
		values = slices.Concat(values, h.Disks, []string{h.Name, h.Address, h.ReplicationAddress})
	}
	for _, v := range values {
		if v == "" || v[0] == '-' || strings.ContainsAny(v, " \t\r\n\"'`\\<>&;{}#%$") {
			t.Errorf("%q is accepted", v)
		}
	}
}

func TestValuesStayText(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	const special = " \n\"'`\\<>&;{}#%$-x"
	for range 2000 {
		values := []any{"tank", "a", "192.0.2.10", "/dev/disk/by-id/a", "192.0.2.12", "/dev/watchdog0"}
		i := random.IntN(len(values))
		old := values[i].(string)
		at := random.IntN(len(old) + 1)
		values[i] = old[:at] + string(special[random.IntN(len(special))]) + old[at:]
		wantPlain(t, fmt.Sprintf("pool: %q\nhosts: [{name: %q, address: %q, disks: %q}, {name: b, address: 192.0.2.11, disks: /dev/md/b}]\nwitness: %q\nwatchdog: %q", values...))
	}
}

func FuzzParse(f *testing.F) {
	f.Add(fakeha.Description)
	f.Fuzz(wantPlain)
}

func TestTimeoutsAscend(t *testing.T) {
	for timeout := minTimeout; timeout <= maxTimeout; timeout += time.Second {
		got := (&Cluster{Timeout: timeout}).Timeouts()
		order := []time.Duration{got.Silence, got.Vote, got.Watchdog, got.SelfFence, got.Fence}
		// corosync needs 2.2 times its token timeout to form a new membership.
		fenced := got.Silence*22/10 + got.SelfFence
		if !slices.IsSorted(order) || len(slices.Compact(order)) != 5 || got.Rejoin <= fenced || got.Grace <= fenced ||
			got.SelfFence <= got.Vote+4*time.Second+got.Watchdog {
			t.Errorf("%s gives %+v", timeout, got)
		}
	}
}

func TestOnlyAnInformedHostCallsACopyCurrent(t *testing.T) {
	for _, c := range []struct {
		drbd     string
		imported bool
		want     string
	}{
		{fakeha.Active, true, "a; current, current; 2; "},
		{fakeha.Standby, false, "b; current, current; 2; "},
		{fakeha.Alone, true, "a; current, outdated; 1; "},
		{fakeha.SyncSource, true, "a; current, synchronizing, 2 MiB left; 1; "},
		{fakeha.Suspended, true, "a; current, unknown; 1; the replication to b has stopped"},
		{fakeha.CutOff, false, "; possibly outdated, unknown; 0; the copy on a may lack writes"},
		{fakeha.BootedAlone, false, "; possibly outdated, unknown; 0; the copy on a may lack writes"},
	} {
		root := fstest.MapFS{"proc/drbd": {Data: []byte(fakeha.Proc(c.drbd))}}
		if c.imported {
			root["proc/spl/kstat/zfs/tank/state"] = &fstest.MapFile{}
		}
		s, err := parse(t, fakeha.Description).State(root, "a")
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%s; %s, %s; %d; %s", s.Active, s.Copies[0].Text, s.Copies[1].Text, s.CurrentCopies(), s.Waiting)
		if !strings.HasPrefix(got, c.want) || (s.Waiting == "") != strings.HasSuffix(c.want, "; ") {
			t.Errorf("%s:\n got %s\nwant %s", c.drbd, got, c.want)
		}
	}
}
