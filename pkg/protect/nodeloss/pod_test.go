package nodeloss

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

func TestWhichPodsStay(t *testing.T) {
	const (
		owner       = "ownerReferences: [{kind: %s, controller: true}]"
		unreachable = "spec: {tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, %s}]}"
		hostPath    = "spec: {volumes: [{name: h, hostPath: {path: /srv}}], %s: [{volumeMounts: [{name: h, readOnly: %t}]}]}"
	)
	ours, foreign := claim{name: "shop/data", pv: "a", volumeID: "tank/a"}, claim{name: "shop/other", pv: "b"}
	for _, c := range []struct {
		manifest string
		claims   []claim
		want     string
	}{
		{manifest: "spec: {volumes: [{emptyDir: {}}, {configMap: {}}, {secret: {}}, {projected: {}}, {downwardAPI: {}}, {image: {}}]}"},
		{manifest: "metadata: {ownerReferences: []}", want: "no controller"},
		{manifest: "metadata: {ownerReferences: [{kind: Job, controller: false}]}", want: "no controller"},
		{manifest: fmt.Sprintf("metadata: {"+owner+"}", "DaemonSet"), want: "belongs to that node"},
		{manifest: "metadata: {annotations: {kubernetes.io/config.mirror: x, " + Annotation + ": 'true'}}", want: "belongs to that node"},
		{manifest: fmt.Sprintf("metadata: {"+owner+"}", "VirtualMachineInstance"), want: "virtual machine"},
		{manifest: "metadata: {labels: {kubevirt.io: hotplug-disk}}", want: "virtual machine"},
		{manifest: "metadata: {labels: {kubevirt.io: virt-launcher}, annotations: {" + Annotation + ": 'Yes'}}"},
		{manifest: "metadata: {annotations: {" + Annotation + ": 'false'}}", want: "annotation"},
		{manifest: "metadata: {annotations: {" + Annotation + ": 'flase'}}", want: "annotation"},
		{manifest: fmt.Sprintf(hostPath, "containers", true)},
		{manifest: fmt.Sprintf(hostPath, "containers", false), want: "hostPath /srv"},
		{manifest: fmt.Sprintf(hostPath, "initContainers", false), want: "hostPath /srv"},
		{manifest: fmt.Sprintf(hostPath, "ephemeralContainers", false), want: "hostPath /srv"},
		{manifest: "spec: {volumes: [{name: e, ephemeral: {}}]}", want: "ephemeral volume e"},
		{manifest: "spec: {volumes: [{name: e, csi: {driver: tarn, readOnly: true}}]}", want: "ephemeral volume e"},
		{manifest: "spec: {volumes: [{name: e, csi: {driver: other}}]}", want: "ephemeral volume e"},
		{manifest: "spec: {volumes: [{name: e, csi: {driver: secrets-store, readOnly: true}}]}"},
		{manifest: "spec: {volumes: [{name: nas, iscsi: {}}]}", want: "volume nas"},
		{claims: []claim{ours, foreign}, want: "claim shop/other"},
		{claims: []claim{}, want: "has no claim"},
		{claims: []claim{ours, {name: "shop/scratch", volumeID: "tank/b", endsWithPod: true}}, want: "owns the claim shop/scratch"},
		{manifest: fmt.Sprintf(unreachable, "tolerationSeconds: 300")},
		{manifest: fmt.Sprintf(unreachable, "effect: NoSchedule")},
		{manifest: fmt.Sprintf(unreachable, "tolerationSeconds: 599")}, // that time has passed
		{manifest: fmt.Sprintf(unreachable, "tolerationSeconds: 601"), want: "for 601 seconds"},
		{manifest: fmt.Sprintf(unreachable, "tolerationSeconds: 9223372036854775807"), want: "seconds"},
		{manifest: "spec: {tolerations: [{operator: Exists}]}", want: "without a limit"},
	} {
		p := pod{&corev1.Pod{OwnerReferences: []metav1.OwnerReference{{Kind: "StatefulSet", Controller: new(true)}}}, c.claims}
		if err := yaml.UnmarshalStrict([]byte(c.manifest), p.Pod); err != nil {
			t.Fatal(err)
		}
		if c.claims == nil {
			p.claims = []claim{ours}
		}
		now := time.Now()
		taint := &corev1.Taint{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: new(metav1.NewTime(now.Add(-10 * time.Minute)))}
		if got := p.whyStays("tarn", taint, now); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
