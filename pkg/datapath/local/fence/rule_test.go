package fence

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/local/grant"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

func reads(id int) []procs.File { return []procs.File{{MountID: id, IsRegular: true}} }
func writes(id int) []procs.File {
	return []procs.File{{MountID: id, IsRegular: true, IsWritable: true}}
}

func surveyOf(t *testing.T, h *fakeHost) *survey {
	t.Helper()
	f, g := h.fence(t)
	s, err := f.newSurvey(t.Context(), g)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func wantRole(t *testing.T, s *survey, want role) {
	t.Helper()
	found, err := s.search(t.Context())
	got := bystander
	for _, u := range found.users {
		got = u.role
	}
	if err != nil || got != want {
		t.Errorf("the role is %d, want %d: %v", got, want, err)
	}
}

func TestRolesForADataset(t *testing.T) {
	for name, c := range map[string]struct {
		host fakeHost
		want role
	}{
		"idle process":                      {fakeHost{table: withLeftover}, bystander},
		"idle container":                    {fakeHost{table: unstaged, own: container}, writer},
		"container that only reads":         {fakeHost{table: withLeftover, own: container, files: reads(202)}, writer},
		"starting container":                {fakeHost{table: withLeftover, own: container, moves: 1}, writer},
		"agent with copies":                 {fakeHost{table: withLeftover, own: copyOf(withLeftover)}, bystander},
		"copy without an original":          {fakeHost{table: unstaged, own: copyOf(withLeftover)}, writer},
		"writer through a copy":             {fakeHost{table: withLeftover, own: copyOf(withLeftover), files: writes(leftoverID + otherIDs)}, writer},
		"writer after a lazy unmount":       {fakeHost{table: unstaged, files: writes(lazyID)}, writer},
		"directory after a lazy unmount":    {fakeHost{table: unstaged, files: []procs.File{{MountID: lazyID}}}, writer},
		"log shipper":                       {fakeHost{table: unstaged, own: copyOf(unstaged), files: reads(lazyID)}, reader},
		"reader that also writes":           {fakeHost{table: unstaged, files: append(reads(lazyID), writes(lazyID)...)}, writer},
		"writer in the pool":                {fakeHost{table: unstaged, files: writes(homeID)}, bystander},
		"service that writes in the pool":   {fakeHost{table: unstaged, own: copyOf(unstaged), files: writes(homeID + otherIDs)}, bystander},
		"writer in a bind mount":            {fakeHost{table: withBind, files: writes(bindID)}, bystander},
		"service with that bind mount":      {fakeHost{table: withBind, own: copyOf(withBind), files: writes(bindID + otherIDs)}, bystander},
		"container beside a bind mount":     {fakeHost{table: withBind, own: container}, writer},
		"hung on the host":                  {fakeHost{table: withLeftover, unread: errHung}, bystander},
		"hung without the mount":            {fakeHost{table: withLeftover, own: copyOf(unstaged), pod: "other", unread: errHung}, bystander},
		"hung with copies":                  {fakeHost{table: withLeftover, own: copyOf(withLeftover), unread: errHung}, suspect},
		"hung in the volume's pod":          {fakeHost{table: withLeftover, own: copyOf(unstaged), pod: podUID, unread: errHung}, suspect},
		"hung in an unknown pod":            {fakeHost{table: withLeftover, own: copyOf(unstaged), podErr: errHung, unread: errHung}, suspect},
		"hung container":                    {fakeHost{table: unstaged, own: container, unread: errHung}, writer},
		"hung with a file open for writing": {fakeHost{table: unstaged, files: writes(lazyID), unread: errHung}, writer},
		"unreadable namespace":              {fakeHost{table: unstaged, own: container, mountsErr: errHung}, suspect},
		"exited":                            {fakeHost{table: unstaged, own: container, mountsErr: fs.ErrNotExist}, bystander},
	} {
		t.Run(name, func(t *testing.T) { wantRole(t, surveyOf(t, &c.host), c.want) })
	}
}

func TestRolesForADisk(t *testing.T) {
	zvol := unix.Mkdev(230, 16)
	ownDev := []mount.Info{{ID: 201, Target: "/dev", FSType: "tmpfs"}}
	for name, c := range map[string]struct {
		host fakeHost
		want role
	}{
		"log shipper":          {fakeHost{files: reads(lazyID)}, writer},
		"device in /dev":       {fakeHost{own: ownDev, nodes: map[string]uint64{"/dev/xvda": zvol}}, writer},
		"privileged container": {fakeHost{own: ownDev, nodes: map[string]uint64{"/dev/zd16": zvol}}, bystander},
		"pod of the raw disk":  {fakeHost{pod: podUID}, writer},
		"its sandbox":          {fakeHost{pod: podUID, command: sandboxCommand}, bystander},
		"another pod":          {fakeHost{pod: "other"}, bystander},
		"unreadable cgroup":    {fakeHost{podErr: errHung}, suspect},
	} {
		t.Run(name, func(t *testing.T) {
			wantRole(t, &survey{Grant: grant.Grant{Protocol: "iscsi"}, processes: &c.host, zvol: "/dev/zd16", devices: procs.Devices{zvol: "zd16"}, pods: []string{podUID}}, c.want)
		})
	}
}

func TestRefusedReleaseKeepsTheGrant(t *testing.T) {
	for name, c := range map[string]struct {
		host fakeHost
		kind error
		text string
	}{
		"writer":       {fakeHost{table: withLeftover, own: container}, fault.Precondition, "by program: stop that, or end it with `tarn unpublish --force tank/a storage-1`"},
		"suspect":      {fakeHost{table: withLeftover, own: copyOf(withLeftover), unread: errHung}, fault.Precondition, "perhaps program, which hangs"},
		"failed read":  {fakeHost{table: unstaged, inspectErr: unix.EACCES}, fault.Unavailable, "cannot check whether program uses"},
		"always moves": {fakeHost{table: unstaged, own: container, moves: 1000}, fault.Unavailable, "changed its mount namespace"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, g := c.host.fence(t)
				if err := f.Release(t.Context(), g); !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.text) {
					t.Errorf("got %v, want %q", err, c.text)
				}
				if kept, _, err := f.Grants.Get(g.VolumeID); err != nil || kept != g {
					t.Errorf("the grant is %+v: %v", kept, err)
				}
			})
		})
	}
}

func TestReadersAndBindMountsPreventOnlyADeletion(t *testing.T) {
	for want, h := range map[string]*fakeHost{
		"program":                  {table: unstaged, files: reads(lazyID)},
		"the mount at /srv/export": {table: withBind, unread: errHung},
	} {
		f, g := h.fence(t)
		g.Mountpoint = t.TempDir() // the table has no mount to flush there
		users, usersErr := f.Users(t.Context(), g)
		writers, writersErr := f.Writers(t.Context(), g)
		err := errors.Join(usersErr, writersErr, f.Release(t.Context(), g))
		if _, isGranted, _ := f.Grants.Get(g.VolumeID); err != nil || isGranted || len(writers) > 0 || !slices.Equal(users, []string{want}) {
			t.Errorf("the users are %q, the writers %q, and granted=%t: %v", users, writers, isGranted, err)
		}
	}
}

func TestAMountThatIsNoPeerOfThePoolsIsALeftover(t *testing.T) {
	private := slices.Clone(withBind)
	private[2].PeerGroup, private[3].PeerGroup = 0, 0
	for _, table := range [][]mount.Info{withLeftover, private} {
		if left := surveyOf(t, &fakeHost{table: table}).leftovers(); len(left) != 1 || left[0].ID != table[3].ID {
			t.Errorf("the leftovers are %+v", left)
		}
	}
}

func TestASlaveOfThePoolsMountIsNoLeftover(t *testing.T) {
	for master, want := range map[int]int{withBind[2].PeerGroup: 0, withLeftover[3].PeerGroup: 1} {
		table := slices.Clone(withBind)
		table[3].PeerGroup, table[3].MasterGroup = 0, master
		if left := surveyOf(t, &fakeHost{table: table}).leftovers(); len(left) != want {
			t.Errorf("with the master %d, the leftovers are %+v", master, left)
		}
	}
}

func TestFormerReadersHaveNoMountOnTheHost(t *testing.T) {
	for id, want := range map[int]int{lazyID: 1, homeID: 0} {
		f, _ := (&fakeHost{table: unstaged, files: reads(id)}).fence(t)
		if names, err := f.FormerReaders(t.Context(), []string{dataset}); err != nil || len(names) != want {
			t.Errorf("the readers of mount %d are %q: %v", id, names, err)
		}
	}
}

func TestOnlyKnownReadersAllowALazyUnmount(t *testing.T) {
	for name, c := range map[string]struct {
		host fakeHost
		want bool
	}{
		"reader":                  {fakeHost{files: reads(leftoverID)}, true},
		"reader of a copy":        {fakeHost{own: copyOf(withLeftover), files: reads(leftoverID + otherIDs)}, true},
		"reader of another mount": {fakeHost{files: reads(lazyID)}, false},
		"unknown mappings":        {fakeHost{files: reads(leftoverID), unread: errHung}, false},
		"writer":                  {fakeHost{files: writes(leftoverID)}, false},
		"hung reader of a copy":   {fakeHost{own: copyOf(withLeftover), files: reads(leftoverID + otherIDs), unread: errHung}, false},
		"nobody":                  {fakeHost{}, false},
	} {
		c.host.table = withLeftover
		found, err := surveyOf(t, &c.host).search(t.Context())
		if got := found.isBusyForReaders(mount.PlaceOf(withLeftover, withLeftover[3])); err != nil || got != c.want {
			t.Errorf("%s: got %t: %v", name, got, err)
		}
	}
}

func TestAnInterruptedSearchProvesNothing(t *testing.T) {
	f, g := (&fakeHost{table: unstaged}).fence(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, writersErr := f.Writers(ctx, g)
	_, readersErr := f.FormerReaders(ctx, []string{dataset})
	for _, err := range []error{writersErr, readersErr, f.release(ctx, g), f.Release(ctx, g)} {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
	}
	if _, isGranted, err := f.Grants.Get(g.VolumeID); err != nil || !isGranted {
		t.Errorf("granted=%t: %v", isGranted, err)
	}
}
