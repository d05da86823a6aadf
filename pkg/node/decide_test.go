package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// request returns a request for a writable ext4 volume, after applying the changes.
func request(changes ...func(*stageOp)) *stageOp {
	stage := &stageOp{Stage: stagerecord.Stage{
		VolumeID: "tank/a", StagingPath: "/staging", Protocol: volume.ISCSI, Type: volume.Mount.String(), FSType: "ext4",
		Target: attach.Target{IQN: "iqn.a", LUN: 1, Serial: "a", Portals: []string{"192.0.2.10"}},
	}}
	for _, change := range changes {
		change(stage)
	}
	return stage
}

func asBlock(s *stageOp)      { s.Type, s.FSType = volume.Block.String(), "" }
func asXFS(s *stageOp)        { s.FSType = "xfs" }
func asNFS(s *stageOp)        { s.Protocol, s.FSType = volume.NFS, fsTypeNFS }
func asReader(s *stageOp)     { s.ReadOnly, s.noWrites = true, true }
func withOptionRO(s *stageOp) { s.ReadOnly = true }
func otherSerial(s *stageOp)  { s.Target.Serial = "b" }
func neverFormat(s *stageOp)  { s.format = volume.FormatNever }

func TestDecidePath(t *testing.T) {
	// one returns a usable mount of the volume, after applying the change.
	one := func(change func(*pathMount)) []pathMount {
		m := pathMount{Info: mount.Info{Source: "/dev/sdb", Root: "/", FSType: "ext4"}, current: true, previous: true}
		change(&m)
		return []pathMount{m}
	}
	var (
		usable    = one(func(*pathMount) {})
		foreign   = one(func(m *pathMount) { m.current, m.previous = false, false })
		stale     = one(func(m *pathMount) { m.current = false })
		subdir    = one(func(m *pathMount) { m.Root = "/sub" })
		readOnly  = one(func(m *pathMount) { m.Options = []string{"ro"} })
		shutDown  = one(func(m *pathMount) { m.SuperOptions = []string{"shutdown"} })
		export    = one(func(m *pathMount) { m.FSType, m.Root = "nfs4", "/sub" })
		wrongDisk = fault.New(fault.Precondition, "another serial")
		record    = func(changes ...func(*stageOp)) *stagerecord.Stage { return &request(changes...).Stage }
	)
	for name, c := range map[string]struct {
		stage *stageOp
		state pathState
		want  pathAction
		kind  error
		words string
	}{
		"empty path":            {stage: request(), want: newMount},
		"block volume":          {stage: request(asBlock), want: attachOnly},
		"record after a reboot": {stage: request(), state: pathState{record: record()}, want: newMount},
		"inactive conflict":     {stage: request(), state: pathState{record: record(asXFS)}, want: newMount},
		"active conflict":       {stage: request(), state: pathState{record: record(asXFS), conflictIsActive: true}, kind: fault.Exists, words: "different fs type"},
		"active previous disk":  {stage: request(), state: pathState{record: record(otherSerial), conflictIsActive: true}, kind: fault.Exists, words: "different serial"},
		"unused previous disk":  {stage: request(), state: pathState{record: record(otherSerial), deviceErr: wrongDisk}, want: detachPrevious},
		"other volume staged":   {stage: request(asBlock), state: pathState{otherStaged: "tank/b"}, kind: fault.Exists, words: "tank/b is staged"},
		"volume published":      {stage: request(), state: pathState{published: "tank/b", deviceErr: wrongDisk}, kind: fault.Exists, words: "tank/b is published"},
		"block over a mount":    {stage: request(asBlock), state: pathState{mounts: foreign}, kind: fault.Exists, words: "already mounted"},
		"wrong disk":            {stage: request(), state: pathState{deviceErr: wrongDisk}, kind: fault.Precondition, words: "another serial"},

		"foreign mount":       {stage: request(), state: pathState{mounts: foreign}, kind: fault.Exists, words: "not volume tank/a"},
		"foreign mount below": {stage: request(), state: pathState{mounts: []pathMount{foreign[0], usable[0]}, attached: true}, kind: fault.Exists, words: "not volume tank/a"},
		"other fs type":       {stage: request(asXFS), state: pathState{mounts: usable}, kind: fault.Exists, words: "with fs type ext4"},
		"reader at a writer":  {stage: request(asReader), state: pathState{mounts: usable, attached: true}, kind: fault.Exists, words: "different readonly"},
		"stacked mounts":      {stage: request(), state: pathState{mounts: []pathMount{usable[0], usable[0]}, attached: true}, want: replaceMount, words: "more than once"},
		"disk gone":           {stage: request(), state: pathState{mounts: usable}, want: replaceMount, words: "is gone"},
		"disk reconnected":    {stage: request(), state: pathState{mounts: stale, attached: true}, want: replaceMount, words: "different device number"},
		"subdirectory":        {stage: request(), state: pathState{mounts: subdir, attached: true}, want: replaceMount, words: "subdirectory"},
		"shut down":           {stage: request(), state: pathState{mounts: shutDown, attached: true}, want: replaceMount, words: "has become read-only"},
		"writer at a reader":  {stage: request(), state: pathState{mounts: readOnly, attached: true}, want: replaceMount, words: "mounted read-only"},

		"looks usable":        {stage: request(), state: pathState{mounts: usable, attached: true}, want: probeMount},
		"reader looks usable": {stage: request(asReader), state: pathState{mounts: readOnly, attached: true}, want: probeMount},
		"export looks usable": {stage: request(asNFS), state: pathState{mounts: export}, want: probeMount},
		"responds":            {stage: request(), state: pathState{mounts: usable, attached: true, probed: true}, want: keepMount},
		"fails": {stage: request(), state: pathState{mounts: usable, attached: true, probed: true, probeErr: errors.New("stale handle")},
			want: replaceMount, words: "stale handle"},
		"hangs": {stage: request(), state: pathState{mounts: usable, attached: true, probed: true, probeErr: context.DeadlineExceeded},
			kind: fault.Unavailable, words: "192.0.2.10 is not responding"},
	} {
		t.Run(name, func(t *testing.T) {
			plan, err := decidePath(c.stage, &c.state)
			if c.kind != nil {
				wantKind(t, err, c.kind, c.words)
			} else if err != nil || plan.action != c.want || !strings.Contains(plan.why, c.words) {
				t.Errorf("got %+v, %v, want %q with %q", plan, err, c.want, c.words)
			}
		})
	}
}

func TestDecideDisk(t *testing.T) {
	var (
		blank    = diskState{content: mount.Content{Blank: true}}
		data     = diskState{content: mount.Content{Description: "unknown data"}}
		ext      = diskState{content: mount.Content{FSType: "ext4", Description: "type ext4"}}
		writable = diskState{mounted: &mount.Info{FSType: "ext4"}}
		readOnly = diskState{mounted: &mount.Info{FSType: "ext4", SuperOptions: []string{"ro"}}}
	)
	serial := request().Target.Serial
	marked := func(s diskState, serial string) diskState {
		s.content.Mark = serial
		return s
	}
	for name, c := range map[string]struct {
		stage   *stageOp
		state   diskState
		want    diskAction
		refusal string
	}{
		"blank":                    {stage: request(), state: blank, want: formatBlank},
		"blank with the option ro": {stage: request(withOptionRO), state: blank, want: formatBlank},
		"blank for a reader":       {stage: request(asReader), state: blank, refusal: "publish it writable once"},
		"blank but written":        {stage: request(neverFormat), state: blank, refusal: "written before"},
		"wiped":                    {stage: request(), state: diskState{content: blank.content, hadFilesystem: true}, refusal: "had a filesystem"},

		"data":                         {stage: request(), state: data, refusal: "contains unknown data"},
		"never probed":                 {stage: request(), refusal: "refusing to format"},
		"half formatted":               {stage: request(neverFormat), state: marked(data, serial), want: formatAgain},
		"a copy of such a disk":        {stage: request(), state: marked(data, "other"), refusal: "contains unknown data"},
		"half formatted for a reader":  {stage: request(asReader), state: marked(data, serial), refusal: "publish it writable once"},
		"half formatted after a mount": {stage: request(), state: marked(diskState{hadFilesystem: true}, serial), refusal: "had a filesystem"},

		"filesystem":                       {stage: request(neverFormat), state: ext, want: checkFilesystem},
		"filesystem with the option ro":    {stage: request(withOptionRO), state: ext, want: checkFilesystem},
		"filesystem after an interruption": {stage: request(), state: marked(ext, serial), want: checkFilesystem},
		"filesystem for a reader":          {stage: request(asReader), state: ext, want: readFilesystem},
		"other filesystem":                 {stage: request(asXFS), state: marked(ext, serial), refusal: "contains type ext4"},

		"mounted":                 {stage: request(), state: writable, want: shareFilesystem},
		"mounted by a reader":     {stage: request(asReader), state: readOnly, want: shareFilesystem},
		"mounted with other type": {stage: request(asXFS), state: writable, refusal: "cannot be staged with fs type xfs"},
		"reader next to a writer": {stage: request(asReader), state: writable, refusal: "both read-only and writable"},
		"writer next to a reader": {stage: request(), state: readOnly, refusal: "both read-only and writable"},
	} {
		t.Run(name, func(t *testing.T) {
			action, err := decideDisk(c.stage, c.state)
			if c.refusal != "" {
				wantKind(t, err, fault.Precondition, c.refusal)
			} else if err != nil || action != c.want {
				t.Errorf("got %q, %v, want %q", action, err, c.want)
			}
		})
	}
}
