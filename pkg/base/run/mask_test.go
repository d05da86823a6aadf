package run

import "testing"

func TestAnUnknownSecretFlagIsMasked(t *testing.T) {
	stderr := &tail{buf: []byte("Command 'drbdsetup-84 connect --shared-secret=0a1b --max-buffers=8' did not terminate\n")}
	const want = "Command 'drbdsetup-84 connect --shared-secret=[masked] --max-buffers=8' did not terminate"
	if got := (Cmd{}).stderrSummary(stderr); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
