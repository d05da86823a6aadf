//go:build pacemaker

package hasetup

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
)

// The attributes of a host in Pacemaker's status.
const (
	member = `in_ccm="true" crmd="online" join="member" expected="member"`
	lost   = `in_ccm="false" crmd="offline" join="down" expected="member"`
	left   = `in_ccm="true" crmd="offline" join="down" expected="down"`
)

// hostState holds a host's attributes, its promotion score, and the results of the probes of the disks and the pool.
type hostState struct {
	attributes         string
	score, disks, pool int
}

func (h hostState) xml(name string) string {
	score := ""
	if h.score != 0 {
		score = fmt.Sprintf(`<nvpair id="score-%s" name="master-tarn-drbd" value="%d"/>`, name, h.score)
	}
	return fmt.Sprintf(`<node_state id=%[1]q uname=%[1]q %[2]s><transient_attributes id=%[1]q><instance_attributes id="status-%[1]s">%[3]s</instance_attributes></transient_attributes>
<lrm id=%[1]q><lrm_resources>%[4]s%[5]s</lrm_resources></lrm></node_state>`, name, h.attributes, score, probe("tarn-drbd", "disks", h.disks), probe("tarn-pool", "pool", h.pool))
}

// probe returns the record of a probe. Its digest is that of a resource without parameters.
func probe(id, agent string, status int) string {
	return fmt.Sprintf(`<lrm_resource id=%[1]q class="ocf" provider="tarn" type=%[2]q><lrm_rsc_op id="%[1]s_last_0" operation="monitor" interval="0" call-id="1" op-status="0"
op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8" rc-code="%[3]d" transition-key="1:1:%[3]d:%[4]s" transition-magic="0:%[3]d;1:1:%[3]d:%[4]s"/></lrm_resource>`, id, agent, status, strings.Repeat("x", 36))
}

var parameters = regexp.MustCompile(`(?s)<instance_attributes.*?</instance_attributes>`)

var plannedAction = regexp.MustCompile(`Resource action: tarn-\w+\s+((?:start|stop|promote|demote) on \w)|(Fencing \w)`)

// TestScheduler gives the setup's configuration to Pacemaker's own scheduler.
func TestScheduler(t *testing.T) {
	_, m := secondHost(t)
	m.mustSetUp()
	active, standby := hostState{member, 10000, 8, 0}, hostState{member, 10000, 0, 7}
	for name, c := range map[string]struct {
		a, b        hostState
		stale, want string
	}{
		"a healthy cluster":               {standby, active, "", ""},
		"the active host is lost":         {hostState{lost, 0, 8, 0}, standby, "", "Fencing a, promote on b, start on b"},
		"the survivor is stale":           {hostState{lost, 0, 8, 0}, standby, "b", "Fencing a"},
		"the survivor is unusable":        {hostState{lost, 0, 8, 0}, hostState{member, -1, 0, 7}, "", "Fencing a"},
		"Pacemaker has stopped":           {hostState{left, 0, 7, 7}, standby, "", "promote on b, start on b"},
		"a disk has failed":               {hostState{member, 10, 8, 0}, standby, "", "stop on a, demote on a, promote on b, start on b"},
		"its successor's score is erased": {active, hostState{member, 0, 8, 0}, "a", "stop on a, demote on a"},
		"a paused host resumes":           {active, active, "a", "stop on a, demote on a"},
	} {
		ban := ""
		if c.stale != "" {
			ban = fmt.Sprintf(`<rsc_location id="tarn-stale-%s" rsc="tarn-disks" role="Promoted" node=%[1]q score="-INFINITY"/>`, c.stale)
		}
		m.write("/cib.xml", strings.NewReplacer(
			"<cib ", `<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" have-quorum="1" dc-uuid="b" `,
			"</cluster_property_set>", `<nvpair id="watchdog" name="have-watchdog" value="true"/></cluster_property_set>`,
			"<resources>", `<nodes><node id="a" uname="a"/><node id="b" uname="b"/></nodes><resources>`,
			"</constraints>", ban+"</constraints>", "</cib>", "<status>"+c.a.xml("a")+c.b.xml("b")+"</status></cib>").Replace(parameters.ReplaceAllString(m.cib, "")))
		tool := func(program string, args ...string) []byte {
			command := exec.Command("/usr/sbin/"+program, append(args, "--xml-file="+m.root+"/cib.xml")...)
			command.Env = []string{"CIB_shadow_dir=" + m.root}
			out, err := command.Output()
			if err != nil {
				t.Fatalf("%s: %v\n%s", program, err, out)
			}
			return out
		}
		var actions []string
		plan := tool("crm_simulate", "--simulate")
		for _, match := range plannedAction.FindAllStringSubmatch(string(plan), -1) {
			actions = append(actions, match[1]+match[2])
		}
		if got := strings.Join(actions, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q\n%s", name, got, c.want, plan)
		}
		status, err := pacemaker.ParseStatus(tool("crm_mon", "--one-shot", "--inactive", "--output-as=xml"))
		if a := status.Node("a"); err != nil || a.HasLeft() != (c.a.attributes == left) || a.IsOff() {
			t.Errorf("%s: got %+v, %v", name, a, err)
		}
	}
}
