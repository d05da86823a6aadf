// Package retention decides when a snapshot or backup is due, and which ones to keep. Periods are
// those of the UTC calendar, and a week starts on Monday. The package does no I/O and reads no clock.
package retention
