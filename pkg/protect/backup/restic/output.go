package restic

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"regexp"
	"strings"
	"time"
)

const maxLineBytes = 64 << 10

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// lines returns a writer that passes the first maxLineBytes of each complete line to read.
func lines(read func(string)) io.Writer {
	var line []byte
	return writerFunc(func(p []byte) (int, error) {
		for part := range bytes.Lines(p) {
			line = append(line, part[:min(len(part), maxLineBytes-len(line))]...)
			if part[len(part)-1] == '\n' {
				read(strings.TrimRight(string(line), "\r\n"))
				line = line[:0]
			}
		}
		return len(p), nil
	})
}

// status is a JSON status or summary of a backup or restore, without the fields that follow the clock.
type status struct {
	SnapshotID     string `json:"snapshot_id"`
	TotalFiles     int64  `json:"total_files"`
	TotalBytes     int64  `json:"total_bytes"`
	FilesDone      int64  `json:"files_done"`
	FilesRestored  int64  `json:"files_restored"`
	FilesSkipped   int64  `json:"files_skipped"`
	BytesDone      int64  `json:"bytes_done"`
	BytesRestored  int64  `json:"bytes_restored"`
	BytesProcessed int64  `json:"total_bytes_processed"`
	FilesProcessed int64  `json:"total_files_processed"`
	BytesAdded     int64  `json:"data_added_packed"`
}

// output keeps the essentials of what a process has printed, in constant space.
type output struct {
	command
	secrets   []string
	watchdog  watchdog
	wasKilled bool
	// mountPoint exists only in restic's namespace, so errors omit it.
	mountPoint string

	// These fields come from stdout.
	status, summary status
	hasSummary      bool
	counter         string

	// These fields come from stderr. restic has given up on failedRequest, but may retry lastRequest.
	fatal, lastLine, lockOwner string
	lastRequest, failedRequest string
	files                      fileErrors
}

var (
	elapsedPattern = regexp.MustCompile(`^\[[0-9:]+\]`)
	requestPattern = regexp.MustCompile(`^((?:Save|Load|Stat|Remove|List)\(.*?\)) (returned error, retrying after \S+|failed:|operation successful) (.*)`)
	ownerPattern   = regexp.MustCompile(`already locked .*?by (PID \d+ on \S+)`)
)

func (o *output) readStdout(line string) {
	var message struct {
		Type string `json:"message_type"`
		status
	}
	if json.Unmarshal([]byte(line), &message) != nil {
		if counter := elapsedPattern.ReplaceAllString(line, ""); counter != "" && counter != o.counter {
			o.counter = counter
			o.watchdog.advance()
		}
		if o.onStdout != nil {
			o.onStdout(line)
		}
		return
	}
	if message.Type == "summary" {
		o.summary, o.hasSummary = message.status, true
	}
	if s := message.status; s != o.status {
		o.status = s
		o.watchdog.advance()
		if o.progress != nil {
			o.progress(max(s.BytesDone, s.BytesRestored, s.BytesProcessed))
		}
	}
}

func (o *output) readStderr(line string) {
	var message struct {
		Message, Item string
		Error         struct{ Message string }
	}
	if json.Unmarshal([]byte(line), &message) == nil {
		if text := message.Error.Message; text != "" {
			o.addFileError(message.Item, text)
			return
		}
		line, _, _ = strings.Cut(message.Message, "\n")
	}
	if o.onStderr != nil {
		o.onStderr(line)
	}
	if m := ownerPattern.FindStringSubmatch(line); m != nil {
		o.lockOwner = m[1]
	}
	switch m := requestPattern.FindStringSubmatch(line); {
	case m != nil && m[2] == "operation successful":
		o.lastRequest = ""
		o.watchdog.advance()
	case m != nil:
		o.lastRequest = m[1] + ": " + m[3]
		if m[2] == "failed:" && !strings.Contains(m[1], "<lock/") { // the locks of others can vanish at any time
			o.failedRequest = o.lastRequest
		}
		o.watchdog.fail(time.Now())
	case strings.HasPrefix(line, "Fatal: "), strings.HasPrefix(line, "panic: "), strings.HasPrefix(line, "fatal error: "):
		o.fatal = cmp.Or(o.fatal, strings.ReplaceAll(line, "Fatal: ", ""))
	case strings.HasPrefix(line, "can not obtain extended attribute"): // restic omits it and exits with 0
		o.addFileError("", line)
	case strings.Contains(line, " ") && line[0] != '\t': // other lines are part of a stack trace
		o.lastLine = line
	}
}
