// Package stagerecord defines what a node stores about its volumes, and reads and writes those files.
// It does not look at mounts or devices.
//
// A [Stage] describes a volume at a staging path. A [Publish] describes a bind mount of the volume
// at a workload's target path. A [Store] keeps each record as a JSON file in the node's state
// directory. It also keeps a marker in [FormattedDir] for each disk that has had a filesystem.
//
// The files are the only state, and each write is atomic and durable. The package takes no locks.
// A caller must hold the volume's lock to change its records, but may read them at any time.
//
// Other versions of the driver read these files, so a new field must be optional.
package stagerecord
