package check

import (
	"context"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/lio"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// exports checks that the kernel and mountd actually export every published volume of a
// pool.
func (c *Checker) exports(ctx context.Context, client *zfs.Client, p config.Pool, parent zfs.Dataset, add func(...Finding)) {
	base, _ := parent.Value("mountpoint")
	seen, err := c.compare(ctx, client, p, base)
	if err == nil && len(seen.missing) > 0 {
		// A publish or unpublish may be in progress. Report only exports that are still missing in a
		// second comparison.
		retry.Sleep(ctx, c.settle)
		var again comparison
		if again, err = c.compare(ctx, client, p, base); err == nil {
			again.intersectMissing(seen)
			seen = again
		}
	}
	if err != nil {
		add(fail("exports of "+p.Name, "see `zfs get all "+p.Parent+"`", "cannot compare publications with exports: %v", err))
		return
	}
	if len(seen.broken) > 0 {
		add(fail("volumes of "+p.Name, "set the properties again", "%s", volume.ShortList(seen.broken)))
	}
	if c.cfg.LocalOnly {
		add(seen.localOnlyFinding(p.Name))
		return
	}
	early := ""
	if c.cfg.Serves(volume.NFS) && seen.wanted[volume.NFS] > 0 {
		early = c.serverBeforePool(parent)
	}
	instance := c.instance()
	for _, protocol := range volume.Protocols() {
		if c.cfg.Serves(protocol) {
			f := seen.finding(protocol, p.Name, early)
			if f.Status == Fail && instance.Status == Fail {
				f.Advice = instance.Advice // tarn serve cannot start until the instance check passes
			}
			add(f)
		}
	}
	if early != "" {
		add(warn("start order of "+p.Name, "start the NFS server after the pool is mounted, and restart the pods that got ESTALE or EIO",
			"%s; nodes that connected in between were refused", early))
	}
	if c.cfg.Serves(volume.NFS) {
		c.otherExports(p, base, seen.sources, add)
	}
	add(c.hardDiskAdvice(ctx, p, seen.writers)...)
}

// comparison is the result of comparing a pool's publications with its exports.
type comparison struct {
	// wanted is the number of published volumes for each protocol.
	wanted map[string]int
	// writers has the protocols over which a node can write.
	writers map[string]bool
	// missing holds the missing or incomplete exports, by volume ID.
	missing map[string]missingExport
	// sources are the directories that are published over NFS.
	sources []string
	broken  []string
}

type missingExport struct{ protocol, text string }

// intersectMissing removes from s.missing every export that was not missing in the earlier
// comparison.
func (s *comparison) intersectMissing(before comparison) {
	for id := range s.missing {
		if _, twice := before.missing[id]; !twice {
			delete(s.missing, id)
		}
	}
}

func (c *Checker) compare(ctx context.Context, client *zfs.Client, p config.Pool, base string) (comparison, error) {
	naming, err := c.cfg.Naming()
	if err != nil {
		return comparison{}, err
	}
	datasets, err := client.Children(ctx, p.Parent)
	if err != nil {
		return comparison{}, err
	}
	mounted, err := c.mountedAt()
	if err != nil {
		return comparison{}, err
	}
	list, broken := publish.DesiredExports(record.Layout{Name: p.Name, Parent: p.Parent}, base, datasets)
	s := comparison{wanted: map[string]int{}, writers: map[string]bool{}, missing: map[string]missingExport{}}
	for _, err := range broken {
		s.broken = append(s.broken, err.Error())
	}
	readers := c.readers(naming)
	for _, w := range list {
		s.wanted[w.Protocol]++
		if slices.ContainsFunc(w.Export.Grants, func(g export.Grant) bool { return !g.ReadOnly }) {
			s.writers[w.Protocol] = true
		}
		if w.Protocol == volume.NFS {
			s.sources = append(s.sources, w.Export.Source)
		}
		if !c.cfg.Serves(w.Protocol) || c.cfg.LocalOnly {
			continue
		}
		l := readers[w.Protocol]
		if l == nil {
			return comparison{}, fmt.Errorf("this version cannot read the exports of protocol %s", w.Protocol)
		}
		text, err := exportProblem(ctx, l, w, mounted)
		if err != nil {
			return comparison{}, err
		}
		if text != "" {
			s.missing[w.Export.ID] = missingExport{w.Protocol, w.Export.ID + " (" + text + ")"}
		}
	}
	return s, nil
}

// exportProblem describes why a published volume is not served, or returns "".
func exportProblem(ctx context.Context, l statusReader, w publish.DesiredExport, mounted map[string]string) (string, error) {
	if w.Protocol == volume.NFS {
		if at, is := mounted[w.Dataset]; !is {
			return "not mounted at " + w.Export.Source, nil
		} else if at != w.Export.Source {
			return "mounted at " + at + ", not at " + w.Export.Source, nil
		}
	}
	status, there, err := l.Status(ctx, w.Export.UUID)
	if err != nil {
		return "", err
	}
	if !there {
		return "not exported", nil
	}
	for _, g := range w.Export.Grants {
		if !l.Admits(status, g) {
			return "not exported to " + g.Node, nil
		}
	}
	if !status.Complete {
		return "export is incomplete", nil
	}
	return "", nil
}

// finding returns the result for one protocol. early is a warning that the NFS server started
// before the pool was imported, or "".
func (s comparison) finding(protocol, pool, early string) Finding {
	what := protocol + " exports of " + pool
	var texts []string
	for _, m := range s.missing {
		if m.protocol == protocol {
			texts = append(texts, m.text)
		}
	}
	if len(texts) == 0 {
		return ok(what, "%d published volumes, all of them served", s.wanted[protocol])
	}
	slices.Sort(texts)
	found := fmt.Sprintf("%d of %d published volumes are not served: %s", len(texts), s.wanted[protocol], volume.ShortList(texts))
	if protocol == volume.NFS && early != "" {
		found += "; " + early
	}
	return fail(what, "make sure that tarn serve is running; it restores exports within its reconcile interval or logs the error", "%s", found)
}

// readers returns a reader of the kernel's exports for each protocol.
func (c *Checker) readers(naming volume.IQNScheme) map[string]statusReader {
	if c.exported != nil {
		return c.exported
	}
	log := quiet.Logger()
	readers := map[string]statusReader{
		volume.NFS: nfsd.New(c.run, nfsd.PathsBelow(c.host.root), naming.BaseIQN(), log),
		volume.ISCSI: lio.New(lio.Config{
			FS: configfs.NewHost(c.host.path(configfsPath)), Naming: naming, Log: log,
		}),
	}
	if names, err := naming.NQN(); err == nil { // otherwise the configuration cannot enable NVMe
		readers[volume.NVMe] = c.nvmetReader(names)
	}
	return readers
}

// mountedAt returns the mount points of ZFS filesystems, by dataset.
func (c *Checker) mountedAt() (map[string]string, error) {
	mounts, err := c.host.mounts()
	if err != nil {
		return nil, err
	}
	return zfs.Mountpoints(mounts), nil
}
