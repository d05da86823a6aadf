// Package describe explains the state of a claim from the objects of Kubernetes. It reads nothing from a storage host.
package describe

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

const maxEvents = 10

// Report is the Kubernetes part of `kubectl tarn describe`.
type Report struct {
	Claim       string       `json:"claim"`
	Phase       string       `json:"phase"`
	Class       string       `json:"storageClass"`
	Volume      string       `json:"persistentVolume"`
	Driver      string       `json:"driver"`
	Verdict     string       `json:"verdict"`
	Pods        []pod        `json:"pods,omitempty"`
	Attachments []attachment `json:"attachments,omitempty"`
	Nodes       []node       `json:"nodes,omitempty"`
	Events      []event      `json:"events,omitempty"`
	// Unread lists the objects that could not be read, for example for lack of rights.
	Unread []string `json:"unread,omitempty"`

	lacksClass, waitsForPod, hasRebind, lacksPods, lacksAttachments bool
}

type pod struct {
	Name  string `json:"name"`
	Node  string `json:"node"`
	Phase string `json:"phase"`

	hasMounts bool
}

type attachment struct {
	Node     string `json:"node"`
	Attached bool   `json:"attached"`
	Error    string `json:"error,omitempty"`
}

// node has nil for a fact that could not be read.
type node struct {
	Name       string `json:"name"`
	Ready      *bool  `json:"ready"`
	Registered *bool  `json:"driverRegistered"`
	PodRunning *bool  `json:"tarnPodRunning"`
}

type event struct {
	Time    time.Time `json:"time"`
	Type    string    `json:"type"`
	Object  string    `json:"object"`
	Reason  string    `json:"reason"`
	Message string    `json:"message"`
}

// Gather reads the objects around a claim. pv is nil unless the claim is bound, and installations can be empty.
func Gather(ctx context.Context, c *kubectl.Client, claim kubectl.Claim, pv *kubectl.Volume, installations []*install.Installation) *Report {
	r := &Report{Claim: claim.Namespace + "/" + claim.Name, Phase: claim.Status.Phase, Class: claim.Spec.StorageClassName, Volume: claim.Spec.VolumeName}
	if claim.IsDeleted() {
		r.Phase = "Terminating"
	}
	if pv != nil {
		r.Driver = pv.Spec.CSI.Driver
		r.addAttachments(ctx, c)
	} else if r.Class != "" {
		class, err := kubectl.Get[kubectl.Class](ctx, c, "", r.Class)
		if r.lacksClass = r.wasRead(err) && class == nil; class != nil {
			r.Driver, r.waitsForPod = class.Provisioner, class.VolumeBindingMode == "WaitForFirstConsumer"
			r.hasRebind = hasRebind(class)
		}
	}
	objects := r.addPods(ctx, c, claim)
	objects[claim.UID] = "claim"
	r.addEvents(ctx, c, claim.Namespace, objects)
	for _, p := range r.Pods {
		r.addNode(ctx, c, p.Node, installations)
	}
	for _, a := range r.Attachments {
		r.addNode(ctx, c, a.Node, installations)
	}
	r.Verdict = r.verdict()
	r.Events = r.Events[max(0, len(r.Events)-maxEvents):]
	return r
}

// hasRebind leaves it to the driver to refuse an invalid value.
func hasRebind(class *kubectl.Class) bool {
	for key, value := range class.Parameters {
		if isOn, isValid := input.Bool(value); input.Key(key, []string{"rebind"}) == "rebind" && isValid {
			return isOn
		}
	}
	return false
}

func (r *Report) wasRead(err error) bool {
	if err != nil {
		r.Unread = append(r.Unread, err.Error())
	}
	return err == nil
}

// addPods returns the names of the claim's pods by their UIDs.
func (r *Report) addPods(ctx context.Context, c *kubectl.Client, claim kubectl.Claim) map[string]string {
	pods, err := kubectl.List[kubectl.Pod](ctx, c, claim.Namespace)
	r.lacksPods = !r.wasRead(err)
	names := map[string]string{}
	for _, p := range pods {
		if p.Uses(claim.Name) {
			// The kubelet creates the sandbox only after it has mounted all volumes.
			r.Pods = append(r.Pods, pod{p.Name, p.Spec.NodeName, p.Status.Phase, p.Status.Conditions.Has("PodReadyToStartContainers")})
			names[p.UID] = "pod/" + p.Name
		}
	}
	return names
}

func (r *Report) addAttachments(ctx context.Context, c *kubectl.Client) {
	list, err := kubectl.List[kubectl.Attachment](ctx, c, "")
	r.lacksAttachments = !r.wasRead(err)
	for _, a := range list {
		if a.Spec.Source.PersistentVolumeName == r.Volume {
			failure := cmp.Or(a.Status.DetachError.Message, a.Status.AttachError.Message)
			r.Attachments = append(r.Attachments, attachment{a.Spec.NodeName, a.Status.Attached, kubectl.PlainMessage(failure)})
		}
	}
}

// addEvents matches by UID, because a former claim or pod can have had the same name.
func (r *Report) addEvents(ctx context.Context, c *kubectl.Client, namespace string, objects map[string]string) {
	list, err := kubectl.List[kubectl.Event](ctx, c, namespace)
	if !r.wasRead(err) {
		return
	}
	for _, e := range list {
		if name := objects[e.InvolvedObject.UID]; name == "claim" || name != "" && e.Type == "Warning" {
			r.Events = append(r.Events, event{cmp.Or(e.LastTimestamp, e.EventTime), e.Type, name, e.Reason, kubectl.PlainMessage(e.Message)})
		}
	}
	slices.SortStableFunc(r.Events, func(a, b event) int { return a.Time.Compare(b.Time) })
}

func (r *Report) addNode(ctx context.Context, c *kubectl.Client, name string, installations []*install.Installation) {
	if name == "" || slices.ContainsFunc(r.Nodes, func(n node) bool { return n.Name == name }) {
		return
	}
	n := node{Name: name}
	if found, err := kubectl.Get[kubectl.Node](ctx, c, "", name); r.wasRead(err) {
		n.Ready = new(found != nil && found.Status.Conditions.Has("Ready"))
	}
	if found, err := kubectl.Get[kubectl.CSINode](ctx, c, "", name); r.wasRead(err) && r.Driver != "" {
		n.Registered = new(found != nil && slices.Contains(found.Spec.Drivers, kubectl.Reference{Name: r.Driver}))
	}
	for _, in := range installations {
		if in.Driver == r.Driver {
			n.PodRunning = new(slices.ContainsFunc(install.OnNode(in.Nodes, name), install.IsRunning))
		}
	}
	r.Nodes = append(r.Nodes, n)
}
