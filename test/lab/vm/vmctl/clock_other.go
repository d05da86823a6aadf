//go:build !amd64

package main

// clockArgument returns "" because on this architecture the guest must calibrate its own
// TSC.
func clockArgument() string { return "" }
