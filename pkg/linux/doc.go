// Package linux groups the code that reads and changes the host's kernel, apart from the protocols in pkg/datapath.
//
//   - zfs manages datasets, zvols and snapshots, and kstat reads their I/O counters.
//   - mount probes, formats, checks, grows and mounts filesystems.
//   - blockdev finds what is stacked on a block device.
//   - procs finds the processes that use a device or a mount.
//
// These packages report raw facts, such as "exists" or "busy". Their callers decide what counts as success.
package linux
