package keyservice

import (
	"context"
	"io/fs"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// zoneTimeout is shorter than the two minutes for which the kubelet waits for NodeGetInfo.
	zoneTimeout = 90 * time.Second
	// refreshTimeout limits the wait of a node that has cached a zone.
	refreshTimeout = 5 * time.Second
)

// ZoneFetcher gets the zone label of a Kubernetes Node. Its fields are like those of Fetcher.
type ZoneFetcher struct {
	Dir       fs.FS
	Node      string
	CacheFile string
	Log       logrus.FieldLogger
}

// Zone returns the label, or "" if the Node has none. If the service does not answer, Zone returns its
// last answer. Without one it returns fault.Unavailable, because the kubelet would not ask again.
func (z *ZoneFetcher) Zone(ctx context.Context) (string, error) {
	var cached grant
	if _, err := atomicfile.ReadRecord(z.CacheFile, &cached); err != nil || cached.Node != z.Node {
		cached = grant{} // the next answer replaces an unusable cache
	}
	timeout := zoneTimeout
	if cached.Zone != "" {
		timeout = refreshTimeout
	}
	g, err := z.fetch(ctx, timeout)
	switch {
	case err != nil && cached.Node == "":
		return "", fault.New(fault.Unavailable, "cannot fetch this node's zone: %v", err)
	case err != nil:
		z.Log.WithError(err).WithField("zone", cached.Zone).Warn("cannot fetch this node's zone; using the last one")
		return cached.Zone, nil
	case g.Zone == "":
		z.Log.WithField("label", volume.ZoneKey).Warn("the Node has no zone: set the label, and restart this pod")
	}
	if err := store(z.CacheFile, g); err != nil {
		z.Log.WithError(err).Warn("cannot cache this node's zone")
	}
	return g.Zone, nil
}

func (z *ZoneFetcher) fetch(ctx context.Context, timeout time.Duration) (grant, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var cause error
	for range backoff.Attempts(ctx) {
		r, err := ask(ctx, z.Dir, z.Node, zonePath)
		if err == nil {
			return r.grant, nil
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
	}
	return grant{}, cause
}
