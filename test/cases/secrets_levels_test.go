//go:build !guest && !faults

package cases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess"
)

// At every log level, secrets stay out of logs, responses, properties and all files except
// the CHAP credentials file.
func TestSecretsAtEveryLogLevel(t *testing.T) {
	secrets := words{sentinel}
	for _, level := range logrus.AllLevels {
		t.Run(level.String(), func(t *testing.T) {
			w := start(t, func(p *inprocess.Parts) { p.CHAP = volume.CHAPSecrets })
			w.Logger().SetLevel(level)
			s := newSentinels(t, w.Endpoint)
			look := func(inUse bool) {
				t.Helper()
				files := secrets.files(t, w.Storage.Dir(""))
				if inUse {
					wantKept(t, w.Storage.Dir("chap"), files)
				} else if len(files) > 0 {
					t.Errorf("secrets are left in %q", files)
				}
				for _, name := range w.Storage.Pool.Names() {
					d, err := w.Storage.Pool.Get(t.Context(), name)
					if err != nil {
						t.Fatal(err)
					}
					secrets.wantNoneIn(t, name, fmt.Sprint(d.LocalPrefix("")))
				}
			}
			for _, p := range versions(s.conn) {
				secretLife{sentinels: s, plugin: p, name: "secret-" + p.version, dir: w.Storage.Dir(p.version), look: look}.run(t.Context(), t)
			}
			s.malformed(t.Context(), t)
			secrets.wantNoneIn(t, "an answer", strings.Join(s.answers, "\n"))
			lines := w.log.lines()
			secrets.wantNoneIn(t, "the log", strings.Join(lines, ""))
			if level >= logrus.InfoLevel && len(lines) == 0 {
				t.Error("nothing is logged, so nothing was searched")
			}
		})
	}
}
