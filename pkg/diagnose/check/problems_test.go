package check

import (
	"context"
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/status"
)

func TestProblemsJoinTheLinesOfTheirSubjects(t *testing.T) {
	witness := status.Problem{Subject: "witness", Reason: "A", Message: "lost"}
	list := AddProblems([]Finding{ok("pool", "online"), fail("server", "start it", "stopped"), ofProblem(witness, true)}, []status.Problem{
		{Subject: "pool", Reason: "B", Message: "slow"}, {Subject: "server", Reason: "C", Message: "unused"}, witness,
		{Subject: "driver", Reason: "D", Message: "one"}, {Subject: "driver", Reason: "D", Message: "two"},
	}, nil)
	const lines = "[{pool WARN slow  [B]} {server FAIL stopped; unused start it [C]} {witness FAIL lost  [A]} {driver WARN one; two  [D]}]"
	if got := fmt.Sprint(list); got != lines {
		t.Errorf("got %s", got)
	}
}

func TestANewerProbeOverridesTheDaemon(t *testing.T) {
	list := AddProblems([]Finding{ok("ha witness", "votes")}, []status.Problem{{Subject: "ha witness", Reason: status.WitnessLost}}, nil)
	want(t, named(t, list, "ha witness"), OK, "votes")
}

func TestOnlyADaemonThatRunsMustAnswer(t *testing.T) {
	if list := AddProblems(nil, nil, admin.ErrNotRunning); len(list) > 0 {
		t.Errorf("got %v", list)
	}
	want(t, named(t, AddProblems(nil, nil, context.DeadlineExceeded), "daemon"), Warn, "cannot read")
}

func TestACriticalProblemFailsTheCheck(t *testing.T) {
	for severity, result := range map[status.Severity]Status{status.Critical: Fail, status.Warning: Warn} {
		problem := status.Problem{Subject: "data", Reason: status.DataDamaged, Severity: severity}
		for _, probed := range [][]Finding{nil, {ok("data", "fine")}, {warn("data", "wait", "slow")}} {
			if got := Worst(AddProblems(probed, []status.Problem{problem}, nil)); got != result {
				t.Errorf("%s beside %v gives %s, want %s", severity.Label(), probed, got, result)
			}
		}
	}
}

func TestADaemonThatIsStartingDoesNotFailTheCheck(t *testing.T) {
	for message, result := range map[string]Status{"the driver is starting": Warn, "iscsid is not listening": Fail} {
		problem := status.Problem{Subject: "daemon", Reason: status.NotReady, Severity: status.Critical, Message: message}
		if got := Worst(AddProblems(nil, []status.Problem{problem}, nil)); got != result {
			t.Errorf("%q gives %s, want %s", message, got, result)
		}
	}
}
