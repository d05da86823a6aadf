package podexec

import (
	"encoding/json"
	"fmt"
	"os"
)

// consoleVariable passes the Console to the child. It lacks the prefix TARN_, which belongs to settings.
const consoleVariable = "KUBECTL_TARN_CONSOLE"

// Terminal is the size of a terminal. An unknown size is zero.
type Terminal struct {
	Columns int `json:"columns"`
	Rows    int `json:"rows"`
}

// Console describes the client's side of a command.
type Console struct {
	// In, Out and Err are nil unless the stream is a terminal.
	In  *Terminal `json:"in,omitempty"`
	Out *Terminal `json:"out,omitempty"`
	Err *Terminal `json:"err,omitempty"`
	// Term is the value of the variable TERM.
	Term string `json:"term,omitempty"`
	// Zone is a result of EncodeZone.
	Zone []byte `json:"zone,omitempty"`
}

// InheritedConsole returns the client's console in a child of Serve, and nil in any other process.
func InheritedConsole() (*Console, error) {
	text := os.Getenv(consoleVariable)
	if text == "" {
		return nil, nil
	}
	var c Console
	if err := json.Unmarshal([]byte(text), &c); err != nil {
		return nil, fmt.Errorf("cannot parse %s: %w", consoleVariable, err)
	}
	return &c, nil
}
