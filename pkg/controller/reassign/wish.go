package reassign

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Wish is a valid request of a claim with rebind.
type Wish struct {
	provision.CreateRequest
	Owner   volume.Owner
	allowed []class.Variant
}

// Parse validates a request.
func (g *Registry) Parse(req provision.CreateRequest) (w Wish, err error) {
	w = Wish{CreateRequest: req, Owner: record.OwnerOf(req.Parameters)}
	if w.Parameters, err = class.Normalize(req.Parameters, class.KnownParameters()); err != nil {
		return w, err
	}
	if w.allowed, err = g.rules.Variants(w.Parameters, w.Mutable, w.Capabilities); err != nil {
		return w, err
	}
	return w, cmp.Or(w.Size.Check(), class.CheckCapabilities(w.allowed[0].Params.Protocol, w.Capabilities))
}

// Pool returns the pool for a new volume.
func (w Wish) Pool() string { return w.allowed[0].Params.Pool }

// Fit returns the parameters that an earlier volume gets, or the reason why the claim cannot use it. Only those
// parameters change that have not shaped the dataset.
func (w Wish) Fit(id string, stored record.Request, bytes int64) (class.Params, error) {
	had, err := class.FromCanonical(stored.Parameters)
	if err != nil {
		return had, err
	}
	had = had.WithFilesystemOf(stored.Capabilities)
	variant := w.allowed[max(0, slices.IndexFunc(w.allowed, func(v class.Variant) bool { return v.Params.Protocol == had.Protocol }))]
	wants := variant.Params.Inherit(had, w.Parameters)
	if cause := w.misfit(had, wants, stored.Capabilities, bytes); cause != "" {
		return had, fault.New(fault.Unavailable, "the claim's earlier volume %s %s: recreate the claim with matching settings, or %s", id, cause, AskForEmpty)
	}
	had.MountOptions = wants.MountOptions
	if wants.HasKeepDeleted() {
		had.KeepDeleted, had.SkipsTrash = wants.KeepDeleted, wants.SkipsTrash
	}
	had.Squash, had.AnonUID, had.AnonGID = wants.Squash, wants.AnonUID, wants.AnonGID
	return had, w.CheckMountOptions(had)
}

// AskForEmpty is the remedy in messages.
const AskForEmpty = "annotate the claim with " + volume.RebindAnnotation + "=" + volume.RebindEmpty + " to start without data"

func (w Wish) misfit(had, wants class.Params, caps []string, bytes int64) string {
	content := func(caps []string) string {
		return cmp.Or(strings.Join(slices.Compact(class.Filesystems(caps)), ", "), "raw blocks")
	}
	switch has, needs := content(caps), content(class.CanonicalCaps(wants, w.Capabilities)); {
	case had.Protocol != wants.Protocol:
		return fmt.Sprintf("uses %s instead of %s", had.Protocol, wants.Protocol)
	case had.Kind() == volume.Disk && has != needs:
		return fmt.Sprintf("has %s instead of %s", has, needs)
	case had.Encrypted && !wants.Encrypted:
		return "is encrypted"
	case !had.Encrypted && wants.Encrypted:
		return "is not encrypted"
	case w.Size.LimitBytes > 0 && bytes > w.Size.LimitBytes:
		return fmt.Sprintf("has %s, which exceeds the limit of %s", volume.Size(bytes), volume.Size(w.Size.LimitBytes))
	}
	return ""
}

func (g *Registry) destinationFor(w Wish, r *record.Volume, order Order) (to destination, err error) {
	to = destination{name: w.Name, owner: w.Owner, assignment: order.Take.AssignmentFor(order.Cluster, w.Name), replaces: order.Replaces}
	if to.params, err = w.Fit(r.ID.String(), r.Request, r.SizeBytes); err != nil {
		return to, err
	}
	to.assignment.Turn = order.Turn
	to.caps = class.CanonicalCaps(to.params, w.Capabilities)
	to.policy, err = g.provisioner.PolicyAfter(r, class.PolicyChangeOf(w.Parameters, w.Mutable))
	to.policy = to.policy.NoShorterThan(r.Policy)
	return to, err
}
