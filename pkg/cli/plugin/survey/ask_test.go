package survey

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/status"
)

// The answers come from the code that prints them in a pod.
func TestBothCommandsGiveTheDaemonsProblems(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		host, isReady := status.Host{Node: &status.Node{LostSessions: random.IntN(3)}}, random.IntN(2) == 0
		if !isReady {
			host.NotReady = fmt.Errorf("cause %q", string(rune(random.IntN(0x3000))))
		}
		problems := host.Problems(time.Now())
		ofStatus, statusErr := json.Marshal(map[string]any{"problems": dispatch.ProblemRows("node", problems)})
		ofCheck, checkErr := json.Marshal(check.AddProblems([]check.Finding{{Name: "tool", Status: check.Fail, Found: "missing"}}, problems, nil))
		a, errA := parseStatus(ofStatus)
		b, errB := parseCheck(ofCheck)
		if err := errors.Join(statusErr, checkErr, errA, errB); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		want := ""
		if !isReady {
			want = host.NotReady.Error()
		}
		if a.whyUnready != want || b.whyUnready != want || len(a.problems) != len(problems) || len(b.problems) != len(problems) {
			t.Errorf("seed %d: %+v became %+v and %+v", seed, problems, a, b)
		}
	}
}

func TestAHungDaemonIsNotTakenForHealthy(t *testing.T) {
	out, err := json.Marshal(check.AddProblems(nil, nil, errors.New("timeout")))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := parseCheck(out); err == nil || !strings.Contains(err.Error(), "timeout") {
		t.Errorf("got %v", err)
	}
}

func TestUnreadyPodsAreAskedFirst(t *testing.T) {
	f := healthy()
	for i := range 100 {
		f.setPod(fmt.Sprint("node-w", i), ready)
	}
	f.setPod("node-z", withContainers(running))
	f.setPod("node-b", withContainers(waiting("tarn", "ErrImageNeverPull", "")))
	if pods, unasked := f.podsToAsk(); len(pods) != maxAsked || pods[0].Name != "node-z" || unasked != 101-(maxAsked-1) {
		t.Errorf("%d pods from %s are asked, and %d are not", len(pods), pods[0].Name, unasked)
	}
}

// A node's pod is not trusted, so its answer must not reach the terminal or the browser as it is.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte(`{"problems": [{"severity": "\u001b", "reason": "<script>", "summary": "<script>\u001b[2J", "message": "\u009b<script>"}]}`))
	f.Add([]byte(`[{"name": "<script>", "found": "\u202e", "reasons": ["NotReady"]}, {"status": "FAIL"}]`))
	f.Fuzz(func(t *testing.T, out []byte) {
		a, err := parseStatus(out)
		if err != nil {
			if a, err = parseCheck(out); err != nil {
				return
			}
		}
		all := healthy()
		all.setPod("node-b", withContainers(running))
		all.answers["node-a"], all.answers["node-b"] = a, a
		result := Result{Problems: merge(all.examine())}
		for _, format := range []string{"", "wide", "json", "yaml"} {
			var text strings.Builder
			err := Report{Cluster: result}.Print(&text, format)
			if err != nil || strings.ContainsFunc(text.String(), func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsGraphic(r) }) {
				t.Errorf("%v: %q", err, &text)
			}
		}
		if page := string(result.AddToPage([]byte(stateStart + mainStart))); strings.Contains(page, "<script") {
			t.Error(page)
		}
	})
}
