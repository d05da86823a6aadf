// Package fakebackup has a restic repository in memory, and the calls of ZFS that only backups make.
package fakebackup
