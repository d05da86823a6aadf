package nfsd

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

var (
	// stateStart matches the NFSv4 state ID at the start of a record. A state ID consists of a
	// generation, a client ID and a counter. The pattern captures the client ID.
	stateStart = regexp.MustCompile(`(?m)^- 0x[0-9a-f]{8}([0-9a-f]{16})[0-9a-f]{8}: \{ `)
	superblock = regexp.MustCompile(`^[^"]*superblock: "([0-9a-f]+:[0-9a-f]+):`)
	// filename captures the file name in a record. The kernel does not escape file names, so the
	// pattern must allow quotes and newlines in them. The owner field is escaped.
	filename = regexp.MustCompile(`(?s)filename: "(.*?)"(?:, owner: "(?:[^"\\]|\\.)*")?[^"]*$`)
)

// holdsFile reports whether an NFS client has state, such as a lock, for a file on the given
// device. If so, it also returns the name of that file.
func holdsFile(path string, major, minor uint32) (string, bool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", false, err
	}
	name, holds := fileOn(string(text), fmt.Sprintf("%02x:%02x", major, minor))
	return name, holds, nil
}

// fileOn searches the text of an NFS client's "states" file. It returns the name of the
// first listed file that is on the given device.
func fileOn(text, device string) (string, bool) {
	for _, state := range splitStates(text) {
		if m := superblock.FindStringSubmatch(state); m == nil || m[1] != device {
			continue
		}
		if m := filename.FindStringSubmatch(state); m != nil {
			return m[1], true
		}
		return "", true
	}
	return "", false
}

// splitStates splits an NFS client's "states" file into records (states_show in
// fs/nfsd/nfs4state.c).
//
// A crafted file name can contain lines that look like records. A line therefore starts a
// new record only if it has the same client ID as the first record. Users of a mount cannot
// read that ID, so they cannot forge it.
func splitStates(text string) []string {
	var states []string
	client, start := "", 0
	for _, m := range stateStart.FindAllStringSubmatchIndex(text, -1) {
		switch id := text[m[2]:m[3]]; client {
		case "":
			client, start = id, m[0]
		case id:
			states, start = append(states, text[start:m[0]]), m[0]
		}
	}
	if client == "" { // The format is unknown, so treat each line as a record.
		return strings.Split(text, "\n")
	}
	return append(states, text[start:])
}
