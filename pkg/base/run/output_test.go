package run

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/test/poll"
)

// starved is a slow writer that simulates CPU starvation.
type starved struct {
	bytes.Buffer
	pause time.Duration
}

func (s *starved) Write(p []byte) (int, error) {
	time.Sleep(s.pause)
	s.pause = 0
	return s.Buffer.Write(p)
}

// ReadFrom overrides the buffer's method, which would bypass Write.
func (s *starved) ReadFrom(r io.Reader) (int64, error) {
	return io.Copy(struct{ io.Writer }{s}, r)
}

// A child's output must be read completely, even if the reader is delayed.
func TestOutputIsComplete(t *testing.T) {
	log := logrus.New()
	log.SetOutput(io.Discard)
	const size = 60000 // fits into a pipe, but needs several reads
	for _, command := range []string{"head -c 60000 /dev/zero", "sleep 600 & head -c 60000 /dev/zero"} {
		stdout := &starved{pause: pipeGrace + 200*time.Millisecond}
		k, err := New(log).start(t.Context(), Cmd{Tool: "sh", Args: []string{"-c", command}}, nil, stdout)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := k.wait(context.Background()); err != nil {
			t.Errorf("%s: %v", command, err)
		}
		if stdout.Len() != size {
			t.Errorf("%s: %d bytes of %d", command, stdout.Len(), size)
		}
		if took := time.Since(began); took > poll.DefaultLimit {
			t.Errorf("%s: took %s", command, took)
		}
		_ = killGroup(k.cmd.Process.Pid) // kill the background sleep
	}
}
