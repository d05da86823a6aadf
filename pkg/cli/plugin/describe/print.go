package describe

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// String returns the report in the style of `kubectl describe`. It escapes the text, which tenants control.
func (r *Report) String() string {
	var b strings.Builder
	line := func(key, value string) {
		fmt.Fprintf(&b, "%-19s%s\n", key+":", terminal.EscapeLine(cmp.Or(value, "<none>")))
	}
	line("Claim", r.Claim)
	line("Phase", r.Phase)
	line("StorageClass", r.Class)
	line("PersistentVolume", r.Volume)
	line("Driver", r.Driver)
	for _, p := range r.Pods {
		line("Pod", fmt.Sprintf("%s, %s on %s", p.Name, p.Phase, cmp.Or(p.Node, "no node")))
	}
	for _, a := range r.Attachments {
		line("Attachment", fmt.Sprintf("%s, attached: %s, error: %s", a.Node, answer(&a.Attached), cmp.Or(a.Error, "none")))
	}
	for _, n := range r.Nodes {
		line("Node", fmt.Sprintf("%s, ready: %s, driver registered: %s, Tarn's pod running: %s", n.Name, answer(n.Ready), answer(n.Registered), answer(n.PodRunning)))
	}
	for _, e := range r.Events {
		line("Event", fmt.Sprintf("%s %s %s %s: %s", e.Time.Local().Format(time.RFC3339), e.Type, e.Object, e.Reason, e.Message))
	}
	for _, text := range r.Unread {
		line("Not read", text)
	}
	line("Verdict", r.Verdict)
	return b.String()
}

func answer(fact *bool) string {
	switch {
	case fact == nil:
		return "unknown"
	case *fact:
		return "yes"
	}
	return "no"
}
