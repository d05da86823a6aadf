package logtail

import (
	"io"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
)

func TestKeepsTheNewestWholeLines(t *testing.T) {
	tail, log := New(1000), logrus.New()
	log.SetOutput(io.Discard)
	log.AddHook(tail)
	for i := range 500 {
		log.WithField("n", i).Info("event")
	}
	log.Debug("below the level")
	text := tail.String()
	if len(text) > 1000 || len(text) < 900 || !strings.HasPrefix(text, "time=") || !strings.HasSuffix(text, "msg=event n=499\n") {
		t.Errorf("%d bytes:\n%s", len(text), text)
	}
	log.Error(strings.Repeat("x", 2000))
	if text := tail.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "xxx") {
		t.Errorf("a line above the limit must be kept alone:\n%s", text)
	}
}
