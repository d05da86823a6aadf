package rebind

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const events = 25

// TestSeededHistories lets two installations share two repositories, and compares each new claim with a model of
// the data that it last wrote.
func TestSeededHistories(t *testing.T) {
	var bindings, waits int
	eachSeed(t, func(t *testing.T, seed uint64) {
		cryptotest.SetGlobalRandom(t, seed)
		synctest.Test(t, func(t *testing.T) {
			h := &history{offsite: newOffsite(t), random: rand.New(rand.NewPCG(seed, 1))}
			h.play()
			bindings, waits = bindings+h.bindings, waits+h.waits
		})
	})
	if t.Logf("%d of %d claims needed an annotation", waits, bindings); waits*3 > bindings {
		t.Error("too many claims wait")
	}
}

type history struct {
	*offsite
	random          *rand.Rand
	owners          []*owner
	trace           []string
	bindings, waits int
}

// owner is a site with the model of its claim.
type owner struct {
	*site
	label string
	// wrote is the claim's last data, and saved the data in its newest backup.
	wrote, saved data
	// isNamed is true if the installation has had its name from the start.
	isNamed bool
	// made has the IDs of its backups.
	made map[string]bool
}

// data is a text in the volume with a UUID. The zero value stands for none.
type data struct{ text, uuid string }

func (h *history) note(o *owner, format string, args ...any) {
	h.trace = append(h.trace, time.Now().Format("Jan 2 15:04 ")+o.label+": "+fmt.Sprintf(format, args...))
}

func (h *history) require(holds bool, format string, args ...any) {
	if !holds {
		h.t.Fatalf("%s\nbroken: %s", strings.Join(h.trace, "\n"), fmt.Sprintf(format, args...))
	}
}

func (h *history) play() {
	names := h.random.IntN(3)
	for _, label := range []string{"production", "staging"}[:1+min(h.random.IntN(4), 1)] {
		o := &owner{label: label, isNamed: names == 0, made: map[string]bool{}}
		o.site = h.newSite(map[bool]string{true: label}[o.isNamed])
		h.owners = append(h.owners, o)
		h.apply(o, "")
	}
	h.pass(2)
	actions := []func(*owner){
		h.work, h.work, h.backUpNow, h.recreate, h.recreate, h.retain, h.startEmpty, h.switchTarget, h.restoreUnused, h.restoreUnused,
		h.replaceData, h.loseEverything, h.loseEtcd, h.expire, h.evict, h.forgetAll, func(*owner) { h.pass(1 + h.random.IntN(2)) },
	}
	if names == 1 {
		actions = append(actions, h.setName)
	}
	for range events {
		actions[h.random.IntN(len(actions))](h.owners[h.random.IntN(len(h.owners))])
	}
}

// pass lets days go by, with their backups.
func (h *history) pass(days int) {
	for range days {
		time.Sleep(day)
		for _, o := range h.owners {
			h.backUpNow(o)
		}
	}
}

func (h *history) backUpNow(o *owner) {
	before := h.allBackups()
	if o.backUp(); o.bound != "" {
		o.saved = o.wrote
	}
	h.note(o, "backs up")
	after := h.allBackups()
	for id := range after {
		o.made[id] = o.made[id] || before[id].IsZero()
	}
	h.checkRemoved(o, before, after)
}

func (h *history) allBackups() map[string]time.Time { return h.backupsIn(targets...) }

func (h *history) backupsIn(names ...string) map[string]time.Time {
	ids := map[string]time.Time{}
	for _, name := range names {
		r := h.repositories[name]
		for _, id := range r.Tagged(catalog.ReceiptTag) {
			receipt, err := catalog.Decode([]byte(r.Stored[id].Content))
			rig.Must(h.t, err)
			for _, b := range receipt.Backups {
				ids[b.ID()] = b.Time
			}
		}
	}
	return ids
}

func (h *history) checkRemoved(o *owner, before, after map[string]time.Time) {
	for id := range before {
		h.require(!after[id].IsZero() || o.made[id], "%s has removed a backup of another installation", o.label)
	}
}

func (h *history) work(o *owner) {
	o.wrote = data{h.newName(o.label), o.uuid()}
	o.write(o.wrote.text)
	h.note(o, "writes %v", o.wrote)
}

func (h *history) recreate(o *owner) {
	h.note(o, "recreates the claim")
	o.deleteClaim()
	h.apply(o, "")
}

func (h *history) retain(o *owner) {
	annotation := []string{"", reassign.Empty}[h.random.IntN(2)]
	h.note(o, "recreates the claim with the annotation %q, and retains its volume", annotation)
	h.apply(o, annotation)
}

func (h *history) startEmpty(o *owner) {
	h.note(o, "asks for an empty volume")
	o.deleteClaim()
	h.apply(o, reassign.Empty)
}

func (h *history) switchTarget(o *owner) {
	o.target = targets[1-slices.Index(targets, o.target)]
	h.note(o, "names the target %s in its class", o.target)
}

func (h *history) setName(o *owner) {
	o.installation = o.label
	o.connect()
	h.note(o, "names its installation")
}

// copyBackup returns the name of a copy of one of the claim's backups, or "".
func (h *history) copyBackup(o *owner) string {
	at := time.Now().Add(-time.Duration(h.random.IntN(3)) * day)
	name, err := o.restore(theClaim, at)
	text := o.zfs.Read(rig.Parent + "/" + name)
	h.note(o, "restores the backup up to %s as %q with %q: %v", at.Format("Jan 2 15:04"), name, text, err)
	if err == nil && text != "" && !strings.HasPrefix(text, o.label) {
		h.require(h.looksRebuilt(o, o.target), "the restore has the data of another installation")
		rig.Must(h.t, o.Pool.Destroy(h.t.Context(), rig.Parent+"/"+name))
		return ""
	}
	return name
}

func (h *history) restoreUnused(o *owner) { h.copyBackup(o) }

// replaceData follows the manual.
func (h *history) replaceData(o *owner) {
	if name := h.copyBackup(o); name != "" {
		h.require(name != o.bound, "the restore has returned the claim's present volume")
		o.deleteClaim()
		o.bound = name
		o.write("")
		o.wrote = data{o.read(), o.uuid()}
		h.note(o, "binds %v by hand", o.wrote)
	}
}

func (h *history) loseEverything(o *owner) {
	h.note(o, "loses its site")
	o.loseSite()
	h.apply(o, "")
}

func (h *history) loseEtcd(o *owner) {
	h.note(o, "loses its cluster")
	o.loseCluster()
	o.recoverCluster()
	h.apply(o, "")
}

func (h *history) expire(o *owner) {
	h.note(o, "deletes the claim for a long time")
	o.deleteClaim()
	o.act()
	time.Sleep(7 * day)
	h.pass(2)
	h.requireGone(o)
	h.apply(o, "")
}

func (o *owner) hasItsVolume() bool {
	return slices.ContainsFunc(o.volumes(), func(c reassign.Candidate) bool { return c.UUID == o.wrote.uuid })
}

func (h *history) requireGone(o *owner) { h.require(!o.hasItsVolume(), "the volume is still there") }

func (h *history) evict(o *owner) {
	h.note(o, "deletes the claim, and fills the pool")
	o.evictClaim()
	h.requireGone(o)
	h.apply(o, "")
}

func (h *history) forgetAll(o *owner) {
	before := h.allBackups()
	for _, name := range targets {
		kept := o.target
		o.target = name
		r, err := o.forget(catalog.Selection{Namespace: "shop"})
		h.note(o, "forgets %d backups in %s: %v %q", len(r.Backups), name, err, r.Warnings)
		o.target = kept
	}
	h.checkRemoved(o, before, h.allBackups())
	h.backUpNow(o)
}

var uuids = regexp.MustCompile("[0-9a-f]{32}")

// apply creates the claim, follows the remedies until it is bound, and runs a pod.
func (h *history) apply(o *owner, annotation string) {
	req, isAsked := o.request(h.newName("pvc")), annotation != ""
	isAtHand := o.hasItsVolume()
	h.bindings++
	for tries := 0; ; tries++ {
		err := o.try(req, annotation)
		if h.note(o, "%s has the annotation %q: %v", req.Name, annotation, err); err == nil {
			break
		}
		h.require(tries < 3, "no remedy helps")
		if strings.Contains(err.Error(), "is lost, run `tarn recover`,") {
			o.recoverCluster()
			continue
		}
		h.waits++
		switch listed := uuids.FindAllString(err.Error(), -1); {
		case isAtHand:
			h.require(slices.Contains(listed, o.wrote.uuid), "the waiting claim does not show its last volume %s", o.wrote.uuid)
			annotation = o.wrote.uuid
		case annotation == "" && slices.Contains(listed, o.saved.uuid):
			annotation = o.saved.uuid
		default:
			annotation, isAsked = reassign.Empty, true
		}
	}
	got := data{o.read(), o.uuid()}
	h.note(o, "gets %v: %s", got, o.cluster.Event)
	if !isAsked {
		h.check(o, got, isAtHand)
	}
	if o.wrote = got; got.text == "" || h.random.IntN(2) == 0 {
		h.work(o)
	} else {
		o.write("")
	}
}

// check accepts the claim's last data, or else the newest backup, or else a warning that names what is missing.
func (h *history) check(o *owner, got data, isAtHand bool) {
	event := o.cluster.Event
	if got.text != "" && !strings.HasPrefix(got.text, o.label) {
		h.require(slices.ContainsFunc(targets, func(name string) bool { return h.looksRebuilt(o, name) }), "the claim has the data of another installation")
		h.require(strings.Contains(event, "made by installation"), "the claim does not report the origin of its data")
		h.startEmpty(o)
		return
	}
	if isAtHand || o.wrote == (data{}) || got.text == o.wrote.text {
		h.require(got.text == o.wrote.text, "the claim lacks %v", o.wrote)
		return
	}
	_, warning, _ := strings.Cut(event, kube.ReasonEarlierVolume)
	notes, err := o.Registry().WithExpired(h.t.Context(), "tank", record.OwnerOf(o.request("any").Parameters), nil)
	rig.Must(h.t, err)
	isKnown := slices.ContainsFunc(notes, func(c reassign.Candidate) bool { return c.UUID == o.wrote.uuid })
	h.require(!isKnown || warning != "", "the claim does not report the loss of %v", o.wrote)
	if got.text == o.saved.text {
		h.require(got.text == "" || warning != "" || strings.Contains(event, "from its backup of"), "the claim does not report its backup")
		return
	}
	h.require(o.saved.uuid != "" && strings.Contains(warning, o.saved.uuid) || strings.Contains(warning, "lacks the writes"), "the claim lacks both %v and %v", o.wrote, o.saved)
}

// looksRebuilt reports whether all of another installation's backups in a repository precede the owner's, and no
// name tells the two apart. That is also what a rebuild leaves.
func (h *history) looksRebuilt(o *owner, target string) bool {
	var own, others []time.Time
	for id, at := range h.backupsIn(target) {
		if o.made[id] {
			own = append(own, at)
		} else {
			others = append(others, at)
		}
	}
	return !o.isNamed && len(others) > 0 && !slices.ContainsFunc(own, slices.MaxFunc(others, time.Time.Compare).After)
}
