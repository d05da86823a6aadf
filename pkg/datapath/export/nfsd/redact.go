package nfsd

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// redactError logs the full error of a failed exportfs command. It returns a shortened error
// that mentions no path except the source directory. The full error must not reach the
// volume's user, because it can reveal other exports of the host.
func (e *Exporter) redactError(err error, source string) error {
	var child *run.Error
	if !errors.As(err, &child) {
		return err
	}
	e.log.WithError(err).WithField("path", source).Warn("exportfs failed")
	own := regexp.MustCompile(`[ :]` + regexp.QuoteMeta(strings.ToValidUTF8(source, "?")) + `($|[ ']|: )`)
	var details strings.Builder
	for line := range strings.SplitSeq(child.Stderr, "\n") {
		// Skip lines that do not start with "exportfs:". Such a line might have been truncated and
		// could begin with part of another export's path.
		text, whole := strings.CutPrefix(line, "exportfs:")
		if whole && !strings.Contains(own.ReplaceAllString(text, " "), "/") {
			details.WriteString(":" + text)
		}
	}
	return fmt.Errorf("exportfs failed: %w%s; the controller's log has the full output", child.Err, details.String())
}
