package main

import "testing"

func TestViewsShowTheReadBack(t *testing.T) {
	s, _, _ := hostsWithBackups(t, false, "data")
	s.prints("describe shop/web", "not yet fully read back")
	s.prints("backup verify")
	s.prints("describe shop/web", `; fully read back since \d`)
	s.prints("backup list shop/web -o wide", "VERIFIED", `Z\n`)
}
