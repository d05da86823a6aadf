package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

type conditions []volume.Condition

// add appends a condition to the list. If a condition with the same severity and reason is
// already in the list, the new message is appended to that condition instead.
func (l *conditions) add(severity volume.Severity, reason, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	for n := range *l {
		if c := &(*l)[n]; c.Severity == severity && c.Reason == reason {
			c.Message += "; " + message
			return
		}
	}
	*l = append(*l, volume.Condition{Severity: severity, Reason: reason, Message: message})
}

// HealthRequest holds the arguments of VolumeHealth. Both paths are optional.
type HealthRequest struct{ VolumeID, PublishPath, StagingPath string }

func (r *HealthRequest) check() error {
	if _, err := volume.ParseID(r.VolumeID); err != nil {
		return err
	}
	for what, path := range map[string]string{"publish path": r.PublishPath, "staging path": r.StagingPath} {
		if path != "" {
			if err := CheckPath(what, path); err != nil {
				return err
			}
		}
	}
	return nil
}

// VolumeHealth returns the current problems of a volume on this node. It takes no lock,
// caches nothing and changes nothing. If the server does not respond, VolumeHealth stops
// waiting before ctx expires and reports the server as a problem.
//
// VolumeHealth returns fault.NotFound if the volume is neither staged nor published on this
// node.
func (s *Service) VolumeHealth(ctx context.Context, r HealthRequest) ([]volume.Condition, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	staged, err := s.loadOrRecoverStages(ctx, &r)
	if err != nil {
		return nil, err
	}
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	var list conditions
	s.locationHealth(&list, staged)
	reachable, err := s.targetHealth(ctx, &list, staged[0])
	if err != nil {
		return nil, err
	}
	if err := s.pathsHealth(ctx, &list, staged); err != nil {
		return nil, err
	}
	mounted := func(st *stagerecord.Stage, path string) bool {
		return slices.ContainsFunc(table, func(i mount.Info) bool {
			isAtPath := path == "" || i.Target == path
			return isAtPath && s.isVolumeMount(i, st)
		})
	}
	for _, st := range staged {
		if !st.IsBlock() && st.StagingPath != "" && !mounted(st, mountPathOf(st)) {
			list.add(volume.Inaccessible, "NotMounted", "the volume is not mounted at its staging path %s: unpublish it and stage it again", st.StagingPath)
		}
	}
	if err := s.publicationHealth(ctx, &list, &r, staged); err != nil {
		return nil, err
	}
	for _, st := range staged {
		if at := s.findCurrentMount(table, st); at >= 0 && !st.IsBlock() {
			return list, s.filesystemHealth(ctx, &list, staged[0], table[at], reachable)
		}
	}
	return list, nil
}

// loadOrRecoverStages returns at least one stage record of the volume. If the records are
// lost, it rebuilds a record from the mount at one of the request's paths.
func (s *Service) loadOrRecoverStages(ctx context.Context, r *HealthRequest) ([]*stagerecord.Stage, error) {
	staged, err := s.records.ListStages(r.VolumeID)
	if err != nil || len(staged) > 0 {
		return staged, err
	}
	for _, path := range []string{r.PublishPath, r.StagingPath} {
		if path == "" {
			continue
		}
		p, err := s.findMountedVolume(ctx, r.VolumeID, path)
		if err == nil {
			return []*stagerecord.Stage{p.record}, nil
		}
		if !errors.Is(err, fault.NotFound) {
			return nil, err
		}
	}
	return nil, fault.New(fault.NotFound, "volume %s is neither staged nor published on this node", r.VolumeID)
}

// targetHealth adds a condition if the session to the volume's target is missing or down.
func (s *Service) targetHealth(ctx context.Context, list *conditions, r *stagerecord.Stage) (reachable bool, err error) {
	a, err := s.attacher(r)
	if err != nil {
		return false, err
	}
	err = a.Reachable(ctx, r.Target)
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, fault.Precondition):
		list.add(volume.Inaccessible, "NotAttached", "%v: unpublish the volume and stage it again", err)
	case errors.Is(err, fault.Unavailable):
		list.add(volume.Inaccessible, "TargetUnreachable", "%v: I/O is blocked until the target responds", err)
	default:
		return false, err
	}
	return false, nil
}

// publicationHealth adds a condition if the volume was published at r.PublishPath but is no
// longer mounted there, or if that mount has lost its access.
func (s *Service) publicationHealth(ctx context.Context, list *conditions, r *HealthRequest, staged []*stagerecord.Stage) error {
	if r.PublishPath == "" {
		return nil
	}
	p, err := s.records.ReadPublish(r.VolumeID, r.PublishPath)
	if err != nil || p == nil {
		return err
	}
	mounts, err := s.mounter.At(ctx, r.PublishPath)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(staged, func(st *stagerecord.Stage) bool { return !hasEnded(p, st) }) {
		list.add(volume.Inaccessible, "NotPublished", "the mount at %s has lost its access, because the volume was detached from this node: delete its pod", r.PublishPath)
	}
	at := slices.IndexFunc(mounts, func(i mount.Info) bool { return s.isPublicationMount(i, p) })
	if at < 0 || strings.HasSuffix(mounts[at].Root, deletedSuffix) {
		list.add(volume.Inaccessible, "NotPublished", "the volume is no longer mounted at %s: unpublish it there and publish it again", r.PublishPath)
	}
	return nil
}

// filesystemHealth adds a condition to the list for each problem of a mounted filesystem. It
// accesses the filesystem only if the storage target is reachable.
func (s *Service) filesystemHealth(ctx context.Context, list *conditions, r *stagerecord.Stage, i mount.Info, reachable bool) error {
	if err := s.recordedFaults(list, r, i); err != nil {
		return err
	}
	if !reachable {
		return nil
	}
	unresponsive, err := s.probeMount(ctx, serverOf(r.Target), i.Target)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case unresponsive:
		list.add(volume.Inaccessible, "ServerNotResponding", "%s is not responding: %v", serverOf(r.Target), err)
	case err != nil:
		list.add(volume.Inaccessible, "FilesystemFailed", "cannot access the filesystem: %v", err)
	}
	return nil
}

// probeMount checks that the filesystem at path responds. It gives up before the caller's
// deadline, so that the caller has time to report the timeout. If too many earlier queries
// of the path are stuck, probeMount reports the server as unresponsive without sending a
// new query.
func (s *Service) probeMount(ctx context.Context, server, path string) (unresponsive bool, err error) {
	limit := aliveTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)*3/4)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = s.operations.Do(ctx, op.Spec{What: "health of " + server, Group: queryGroup(server), Subject: path}, func(ctx context.Context) error {
		return s.host.Alive(ctx, path)
	})
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, fault.Unavailable), err
}
