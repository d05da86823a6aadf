package restic

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

var someID = strings.Repeat("ab", 32)

func failureOf(code int, stderr string) error {
	out := &output{command: command{args: []string{"backup"}}, secrets: []string{"s3cr3t", "s3cr3t/long"}}
	io.WriteString(lines(out.readStderr), stderr+"\n")
	return out.failure(&run.Error{Code: code, Err: errors.New("exited")})
}

var failures = []struct {
	code         int
	stderr, want string
}{
	{1, "Fatal: a: Fatal: b\nIs there a repository?", "restic backup failed (a: b): "},
	{1, `{"message_type":"exit_error","code":1,"message":"Fatal: a\nb c"}`, "(a)"},
	{1, "bad thing\nmain.run\n\t/src/a b.go:1", "(bad thing)"},
	{1, "Save(<data/12>) failed: Access Denied\nFatal: context canceled", "(Save(<data/12>): Access Denied): check the target's credentials"},
	{1, "Load(<lock/12>, 0, 0) failed: gone\nFatal: a", "(a)"},
	{1, "Fatal: s3cr3t/long s3cr3t%2Flong https://a/b?sig=c", "([masked] [masked] https://a/b)"},
	{1, "Fatal: " + strings.Repeat("x", 117) + "s3cr3t" + strings.Repeat("x", 1<<17), "x[ma...x"},
	{2, "fatal error: out of memory\ngoroutine 1 [running]:", "out of memory"},
	{3, `{"message_type":"error","error":{"message":"I/O error"},"item":"/data/a\nb"}` + "\nWarning: a b", "cannot read all files (/data/a b: I/O error)"},
	{3, "can not obtain extended attribute user.a for data/a:\nother text", "user.a"},
	{11, "repository is already locked exclusively by PID 7 on nas by root", "locked by PID 7 on nas: "},
}

func TestFailures(t *testing.T) {
	for _, c := range failures {
		fails(t, failureOf(c.code, c.stderr), c.want)
	}
	is(t, failureOf(10, ""), ErrNoRepository)
	is(t, failureOf(12, ""), ErrWrongPassword)
}

func TestVersions(t *testing.T) {
	for text, want := range map[string]string{"restic 0.17.1 compiled": "0.17.1", "restic 0.19.0-dev (x)": "0.19.0", "restic 1.0.0": "1.0.0"} {
		equal(t, must(parseVersion(text)).String(), want)
	}
	for _, text := range []string{"restic 0.17.0", "restic 0.9.6", "rustic 1.0.0", ""} {
		fails(t, errOf(parseVersion(text)), howToGet)
	}
	fails(t, errOf(Find(t.TempDir()+"/restic").Version(t.Context(), run.New(logrus.New()))), howToGet)
}

func TestDecodeSnapshots(t *testing.T) {
	text := `[{"id":"` + someID + `","tags":["a"],"summary":{}}]`
	list, err := decodeSnapshots(strings.NewReader(text))
	ok(t, err)
	equal(t, list, []Snapshot{{ID: someID, Tags: []string{"a"}}})
	for i := range text {
		fails(t, errOf(decodeSnapshots(strings.NewReader(text[:i]))), "")
	}
}

func TestOnlyProofCountsAsDamage(t *testing.T) {
	pack := "pack " + someID
	for _, c := range [][2]string{
		{pack + ": does not exist", "pack abababab is missing"},
		{pack + " contains 2 errors: [unexpected pack id]", "pack abababab is corrupt"},
		{pack + " contains 1 errors: [partial download error: unexpected EOF]", ""},
		{"check successful on second attempt, original error " + pack + " contains 1 errors: [ciphertext verification failed]", ""},
		{"List(data) failed: timeout\n" + pack + ": does not exist", ""},
		{"error: error loading index 12: timeout\nFatal: repository contains errors", ""},
	} {
		found := findings{packs: map[string]bool{}}
		io.WriteString(lines(found.read), c[0]+"\n")
		equal(t, found.first, c[1])
	}
}

func TestOnlyCountersAreProgress(t *testing.T) {
	var out output
	for _, c := range []struct {
		line string
		want bool
	}{
		{`{"message_type":"status","seconds_elapsed":1,"bytes_done":5}`, true},
		{`{"message_type":"status","seconds_elapsed":2,"bytes_done":5}`, false},
		{"[59:59] 10.00%  1 / 10 packs", true},
		{"", false},
		{"[1:00:00] 10.00%  1 / 10 packs", false},
		{"[1:00:01] 20.00%  2 / 10 packs", true},
	} {
		out.readStdout(c.line)
		equal(t, out.watchdog.tick(time.Second, false) == 0, c.want)
	}
}

// Each letter is a minute: idle (.), busy (b), busy until a request fails (f), or with progress (p).
func TestWatchdog(t *testing.T) {
	for minutes, want := range map[string]bool{
		".........":              false,
		"..........":             true,
		".........p.........":    false,
		"bbbbbbbbbbbb..........": true,
		"....b....b....":         true,
		"bb.bb.bb.bb.bb.bb.bb.":  false,
		"fbbbfbbbfbbbf":          true,
		"fffbbbbbbbbbbbbbbbbb":   false,
		"fbbbfbbpfbbbfbbbf":      false,
	} {
		var w watchdog
		stalled := false
		for i, minute := range minutes {
			switch minute {
			case 'f':
				w.fail(time.Unix(int64(60*i), 0))
			case 'p':
				w.advance()
			}
			stalled = stalled || w.tick(time.Minute, minute != '.') >= defaultTimeout
		}
		if stalled != want {
			t.Errorf("%s: stalled is %v", minutes, stalled)
		}
	}
}

func FuzzOutput(f *testing.F) {
	for _, c := range failures {
		f.Add(uint8(c.code), c.stderr[:min(len(c.stderr), 300)])
	}
	f.Add(uint8(1), "pack "+someID+": does not exist\nsnapshot abababab\nwould save new snapshot")
	f.Add(uint8(1), `[{"id":"`+someID+`"}]`)
	f.Fuzz(func(t *testing.T, code uint8, text string) {
		message := failureOf(int(code), text).Error()
		if strings.Contains(message, "s3cr3t") || strings.ContainsAny(message, "\n\x1b") || !utf8.ValidString(message) || utf8.RuneCountInString(message) > 400 {
			t.Fatalf("bad error %q", message)
		}
		found, plan := findings{packs: map[string]bool{}}, repairPlan{changed: map[string]bool{}}
		io.WriteString(io.MultiWriter(lines(found.read), lines(plan.read), lines(new(output).readStdout)), text+"\n")
		for id := range found.packs {
			ok(t, checkIDs(id))
		}
		list, _ := decodeSnapshots(strings.NewReader(text))
		for _, s := range list {
			ok(t, checkIDs(s.ID))
		}
	})
}
