// Package meter reports the I/O and the space of each volume. It changes nothing, and does no work
// between calls.
//
// A [Meter] reads the kernel's counters in each call, and matches them with a listing of the
// volumes. It keeps one listing for each pool, and the previous reading for the rates.
//
// Listings run in the background, one at a time for each pool, so a hung pool cannot block a
// caller. A private mutex guards each listing, and another one the previous reading.
package meter
