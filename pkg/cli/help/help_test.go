package help

import (
	"os"
	"strings"
	"testing"
)

func TestHostCommandsAreReleasedCommandsThatThePluginLacks(t *testing.T) {
	record, err := os.ReadFile("../../../test/released/interfaces.txt")
	if err != nil {
		t.Fatal(err)
	}
	has := func(line string) bool { return strings.Contains(string(record), "\n"+line+"\n") }
	for _, path := range hostCommands {
		if !has("command tarn "+path) || has("plugin-command kubectl tarn "+path) {
			t.Errorf("tarn lacks %q, or the plugin has it", path)
		}
	}
	for path := range topics {
		if !has(join(" ", "plugin-command kubectl tarn", path)) {
			t.Errorf("the plugin lacks %q: move its text to its code", path)
		}
	}
}
