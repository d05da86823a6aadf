package main

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"
)

// monitor is a connection to qemu's machine protocol, QMP.
type monitor struct {
	conn    *os.File
	waiting sync.Map      // from the ID of a command to the channel for its reply
	lastID  int           // the caller of execute serializes access
	closed  chan struct{} // closed when qemu has disconnected
}

type monitorMessage struct {
	ID    int
	Event string
	Error *struct{ Desc string }
}

// newMonitor returns a monitor and the socket to pass to qemu.
func newMonitor() (*monitor, *os.File, error) {
	ours, theirs, err := socketPair("monitor")
	return &monitor{conn: ours, closed: make(chan struct{})}, theirs, err
}

// read delivers replies until qemu disconnects. It calls reset when the guest resets itself.
func (m *monitor) read(reset func()) {
	defer close(m.closed)
	decoder := json.NewDecoder(m.conn)
	var greeting monitorMessage
	if decoder.Decode(&greeting) != nil || m.send("qmp_capabilities", 0) != nil {
		return
	}
	for {
		var message monitorMessage
		if decoder.Decode(&message) != nil {
			return
		}
		if message.Event == "RESET" {
			reset()
		}
		if reply, ok := m.waiting.LoadAndDelete(message.ID); ok {
			reply.(chan monitorMessage) <- message
		}
	}
}

func (m *monitor) send(command string, id int) error {
	return json.NewEncoder(m.conn).Encode(map[string]any{"execute": command, "id": id})
}

// execute runs a command and waits for its reply.
func (m *monitor) execute(command string) error {
	m.lastID++
	reply := make(chan monitorMessage, 1)
	m.waiting.Store(m.lastID, reply)
	if err := m.send(command, m.lastID); err != nil {
		return err
	}
	select {
	case message := <-reply:
		if message.Error != nil {
			return fmt.Errorf("qemu refused %q: %s", command, message.Error.Desc)
		}
		return nil
	case <-m.closed:
		return errLost
	case <-time.After(offTime):
		return fmt.Errorf("qemu did not finish %q within %v", command, offTime)
	}
}
