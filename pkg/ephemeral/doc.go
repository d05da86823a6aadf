// Package ephemeral implements CSI ephemeral volumes, which are defined in a pod's
// specification instead of a claim. Publishing such a volume creates it, and unpublishing
// destroys it.
//
// The package runs in the node service on the storage host and acts as the orchestrator. It
// calls the controller to create and export the volume, and pkg/node to stage and mount it.
//
// A record is written before the volume is created and removed after it is destroyed.
// Unpublish can therefore clean up after a crash at any point.
package ephemeral
