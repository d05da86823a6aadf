// Package node implements the CSI node service without protobuf or gRPC. It makes a volume that
// the controller has exported available to the workloads of one node.
//
// [Service] serves all calls and holds the policy. It acts on the host through four interfaces:
// [attach.Attacher] connects to the storage, [Filesystems] formats, checks and grows disks,
// [Mounter] mounts them, and [Host] runs the remaining queries. Only nfs.go names a protocol.
//
//  1. [Service.Stage] attaches a volume, formats or checks a disk, and mounts it at the staging
//     path. It reads the node's state (observe.go), chooses an action without side effects
//     (decide.go), and carries it out (stage.go, format.go). A raw block volume is only attached.
//  2. [Service.Publish] bind-mounts the filesystem or device at each workload's target path.
//  3. [Service.Stats], [Service.VolumeHealth] and [Service.Expand] serve a volume that is in use.
//  4. [Service.Unpublish] and [Service.Unstage] undo the first two steps.
//
// The state is in the kernel and in the files of package [stagerecord], never in memory. A record
// is written before the first side effect and removed after the last one is undone, so every call can
// be retried after a crash. Package [sweep] removes the attachments that have no record, package
// trim discards free blocks, and package [tune] raises the kernel's I/O settings. Package [ready] decides
// whether the node is ready.
//
// A call that changes anything locks its volume and its path in an [op.Table]. Stage also locks
// its target against the sweep. Queries take no lock.
//
// Errors carry a kind from package fault and name the next step. Any other error is internal.
package node
