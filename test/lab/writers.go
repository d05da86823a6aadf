//go:build vm

package lab

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

// StartWriterProgram starts ./writer on the node, where it waits for the commands of Ask.
func (m *Trio) StartWriterProgram() {
	m.T.Helper()
	c := m.Node.Machine().Command(context.Background(), "bin/writer")
	c.Stderr = os.Stderr
	in, inErr := c.StdinPipe()
	out, outErr := c.StdoutPipe()
	if err := errors.Join(inErr, outErr, c.Start()); err != nil {
		m.T.Fatal(err)
	}
	m.Node.background = append(m.Node.background, c)
	m.commands, m.answers = in, make(chan string, 1)
	go func() {
		defer close(m.answers)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			m.answers <- lines.Text()
		}
	}()
}

// Ask sends a command to the workload and returns the answer.
func (m *Trio) Ask(command, path string) string {
	m.T.Helper()
	if _, err := fmt.Fprintln(m.commands, command, path); err != nil {
		m.T.Fatalf("the workload has ended: %v", err)
	}
	select {
	case answer, running := <-m.answers:
		if running {
			return answer
		}
		m.T.Fatalf("%s %s: the workload has ended", command, path)
	case <-time.After(CommandTimeout):
		m.T.Fatalf("%s %s: the workload stands still", command, path)
	}
	return ""
}

// Use creates a volume, publishes it on the node and starts its writer. The kind is "nfs",
// "block", "encrypted" or a filesystem type.
func (m *Trio) Use(on *Guest, pool, name, kind string) UsedVolume {
	m.T.Helper()
	v := m.Provide(on, pool, name, kind, DiskProtocol)
	m.Ask("start", v.Path)
	return v
}

// StartWriters starts a writer on each volume.
func (m *Trio) StartWriters(volumes []UsedVolume) {
	m.T.Helper()
	for _, v := range volumes {
		m.Ask("start", v.Path)
	}
}

// Pause waits until a writer continues, and returns its longest write since the last call.
func (m *Trio) Pause(v UsedVolume) time.Duration {
	m.T.Helper()
	d, err := time.ParseDuration(m.Ask("progress", v.Path))
	if err != nil {
		m.T.Fatal(err)
	}
	return d
}

// Continues waits until the writers of all volumes have written a new record.
func (m *Trio) Continues(volumes ...UsedVolume) {
	m.T.Helper()
	for _, v := range volumes {
		m.Pause(v)
	}
}
