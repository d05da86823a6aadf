package controller

import (
	"context"
	"sync"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/controller/snapshot"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file forwards the CSI calls and the reconcile loop. The parts document the calls.

// Publish calls [publish.Publisher.Publish].
func (s *Service) Publish(ctx context.Context, r publish.Request) (map[string]string, error) {
	return s.publisher.Publish(ctx, r)
}

// Unpublish calls [publish.Publisher.Unpublish].
func (s *Service) Unpublish(ctx context.Context, volumeID, nodeID string) error {
	return s.publisher.Unpublish(ctx, volumeID, nodeID)
}

// Delete calls [reclaim.Reclaimer.Delete].
func (s *Service) Delete(ctx context.Context, volumeID string) error {
	return s.reclaimer.Delete(ctx, volumeID)
}

// DeleteFor calls [reclaim.Reclaimer.DeleteFor].
func (s *Service) DeleteFor(ctx context.Context, volumeID, cluster string) error {
	return s.reclaimer.DeleteFor(ctx, volumeID, cluster)
}

// CreateSnapshot calls [snapshot.Store.Create].
func (s *Service) CreateSnapshot(ctx context.Context, name, volumeID string, parameters map[string]string) (volume.Snapshot, error) {
	return s.snapshots.Create(ctx, name, volumeID, parameters)
}

// GetSnapshot calls [snapshot.Store.Get].
func (s *Service) GetSnapshot(ctx context.Context, snapshotID string) (volume.Snapshot, error) {
	return s.snapshots.Get(ctx, snapshotID)
}

// ListSnapshots calls [snapshot.Store.List].
func (s *Service) ListSnapshots(ctx context.Context, f snapshot.Filter, limit int, token string, only ...string) ([]volume.Snapshot, string, error) {
	return s.snapshots.List(ctx, f, limit, token, only...)
}

// DeleteSnapshot calls [snapshot.Store.Delete].
func (s *Service) DeleteSnapshot(ctx context.Context, snapshotID string) error {
	return s.snapshots.Delete(ctx, snapshotID)
}

// CreateGroup calls [snapshot.Store.CreateGroup].
func (s *Service) CreateGroup(ctx context.Context, name string, volumeIDs []string, parameters map[string]string) (volume.Group, error) {
	return s.snapshots.CreateGroup(ctx, name, volumeIDs, parameters)
}

// GetGroup calls [snapshot.Store.GetGroup].
func (s *Service) GetGroup(ctx context.Context, groupID string, snapshotIDs []string) (volume.Group, error) {
	return s.snapshots.GetGroup(ctx, groupID, snapshotIDs)
}

// DeleteGroup calls [snapshot.Store.DeleteGroup].
func (s *Service) DeleteGroup(ctx context.Context, groupID string, snapshotIDs []string) error {
	return s.snapshots.DeleteGroup(ctx, groupID, snapshotIDs)
}

// Create calls [provision.Provisioner.Create].
func (s *Service) Create(ctx context.Context, req provision.CreateRequest) (volume.Volume, error) {
	return s.provisioner.Create(ctx, req)
}

// Expand calls [provision.Provisioner.Expand].
func (s *Service) Expand(ctx context.Context, req provision.ExpandRequest) (bytes int64, node bool, err error) {
	return s.provisioner.Expand(ctx, req)
}

// Modify calls [provision.Provisioner.Modify].
func (s *Service) Modify(ctx context.Context, volumeID string, mutable map[string]string) error {
	return s.provisioner.Modify(ctx, volumeID, mutable)
}

// Validate calls [provision.Provisioner.Validate].
func (s *Service) Validate(ctx context.Context, volumeID string, caps []volume.Capability, mutable map[string]string) (string, error) {
	return s.provisioner.Validate(ctx, volumeID, caps, mutable)
}

// Capacity calls [provision.Provisioner.Capacity].
func (s *Service) Capacity(ctx context.Context, parameters map[string]string, caps []volume.Capability) (available, least, most int64, err error) {
	return s.provisioner.Capacity(ctx, parameters, caps)
}

// Get calls [health.Observer.Get].
func (s *Service) Get(ctx context.Context, volumeID string) (volume.Volume, error) {
	return s.observer.Get(ctx, volumeID)
}

// List calls [health.Observer.List].
func (s *Service) List(ctx context.Context, limit int, token string, only ...string) ([]volume.Volume, string, error) {
	return s.observer.List(ctx, limit, token, only...)
}

// Health calls [health.Observer.Health].
func (s *Service) Health(ctx context.Context, volumeID string) ([]volume.Condition, error) {
	return s.observer.Health(ctx, volumeID)
}

// ListHealth calls [health.Observer.ListHealth].
func (s *Service) ListHealth(ctx context.Context, limit int, token string, only ...string) ([]report.Health, string, error) {
	return s.observer.ListHealth(ctx, limit, token, only...)
}

// Run calls [reconcile.Reconciler.Run] and [schedule.Scheduler.Run].
func (s *Service) Run(ctx context.Context) {
	var schedules sync.WaitGroup
	defer schedules.Wait()
	schedules.Go(func() { s.scheduler.Run(ctx) })
	s.reconciler.Run(ctx)
}

// Ready calls [reconcile.Reconciler.Ready].
func (s *Service) Ready() error {
	return s.reconciler.Ready()
}

// Reconcile calls [reconcile.Reconciler.Reconcile].
func (s *Service) Reconcile(ctx context.Context) error {
	return s.reconciler.Reconcile(ctx)
}
