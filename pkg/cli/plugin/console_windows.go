package plugin

import "golang.org/x/sys/windows"

// enableControlSequences lets `top` redraw its table.
func enableControlSequences() {
	var mode uint32
	if windows.GetConsoleMode(windows.Stdout, &mode) == nil {
		_ = windows.SetConsoleMode(windows.Stdout, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) // a legacy console can still run all other commands
	}
}
