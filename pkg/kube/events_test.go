package kube

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	logs "github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"

	corev1 "k8s.io/api/core/v1"
)

const driver = "csi.tarn.example"

var pod = Reference{APIVersion: "v1", Kind: "Pod", Namespace: "tarn", Name: "tarn-controller-0", UID: "uid-of-pod"}

// world is a Recorder with a fake API server, reconcile result and clock.
type world struct {
	*server
	*Recorder
	reconciled report.Reconcile
	now        time.Time
	log        *logs.Hook
	// sent and failed count the successful and failed attempts to send an event.
	sent, failed int
}

func newWorld(t *testing.T, change ...func(*RecorderConfig)) *world {
	t.Helper()
	s, client := newServer(t)
	log, hook := logs.NewNullLogger()
	w := &world{server: s, now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), log: hook}
	w.reconciled.Ended = w.now
	w.reconciled.Pools = []report.Pool{{Name: "tank", Parent: "tank/csi"}}
	cfg := RecorderConfig{Driver: driver, Pod: pod, API: client, Findings: func() []Finding { return Findings(w.examine()) }, OnSend: w.heard, Log: log}
	for _, c := range change {
		c(&cfg)
	}
	w.Recorder = NewRecorder(cfg)
	return w
}

func (w *world) examine() status.Results { return status.Host{Reconcile: &w.reconciled}.Examine(w.now) }

func (w *world) heard(err error) {
	if err != nil {
		w.failed++
		return
	}
	w.sent++
}

func (w *world) wantAttempts(t *testing.T, sent, failed int) {
	t.Helper()
	if w.sent != sent || w.failed != failed {
		t.Errorf("%d events were sent and %d failed, want %d and %d", w.sent, w.failed, sent, failed)
	}
}

// add adds a published volume with conditions to the pool.
func (w *world) add(name string, conditions ...volume.Condition) *report.Volume {
	p := &w.reconciled.Pools[0]
	v := report.Volume{Entry: report.Entry{
		ID: "tank/" + name, Dataset: "tank/csi/" + name, Protocol: volume.NFS, PublishedTo: []string{"n@192.0.2.1"}, Conditions: conditions,
	}}
	p.Volumes = append(p.Volumes, v)
	return &p.Volumes[len(p.Volumes)-1]
}

// after advances the clock and runs a pass with a fresh reconcile result.
func (w *world) after(d time.Duration) bool {
	w.now = w.now.Add(d)
	w.reconciled.Ended = w.now
	return w.runPass(context.Background(), w.now)
}

func (w *world) want(t *testing.T, want ...string) map[string]corev1.Event {
	t.Helper()
	recorded := w.recorded()
	if got := slices.Sorted(maps.Keys(recorded)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("got events %q, want %q", got, want)
	}
	return recorded
}

var closed = volume.Condition{Severity: volume.Inaccessible, Reason: report.NotExported, Message: "the kernel does not export it"}

func TestConditionIsReportedOnTheClaim(t *testing.T) {
	w := newWorld(t)
	w.bind("tank/pvc-1", "shop", "data")
	v := w.add("pvc-1", closed)
	v.Trouble = "exportfs: no\nroom"
	w.after(0)
	w.want(t) // the condition may be transient
	w.after(eventDelay)
	e := w.want(t, "PersistentVolumeClaim shop/data NotExported x1")["PersistentVolumeClaim shop/data NotExported x1"]
	if e.Type != "Warning" || e.InvolvedObject.UID != "uid-of-data" || e.Source.Component != driver ||
		e.Message != "volume tank/pvc-1: the kernel does not export it; exportfs: no room" {
		t.Errorf("the event is %+v", e)
	}

	// A condition is reported once and repeated only after the repeat interval.
	asked := w.count("POST events")
	for range 10 {
		w.after(time.Minute)
	}
	if n := w.count("POST events"); n != asked {
		t.Errorf("%d requests while nothing changes", n-asked)
	}
	w.after(eventRepeatInterval)
	e = w.want(t, "PersistentVolumeClaim shop/data NotExported x2")["PersistentVolumeClaim shop/data NotExported x2"]
	if !e.LastTimestamp.Time.Equal(w.now) || !e.FirstTimestamp.Before(&e.LastTimestamp) {
		t.Errorf("from %s to %s", e.FirstTimestamp, e.LastTimestamp)
	}

	// A new condition and the recovery each get their own event.
	w.reconciled.Pools[0].Volumes[0].Trouble = ""
	w.reconciled.Pools[0].Volumes[0].Conditions = []volume.Condition{{Severity: volume.Inaccessible, Reason: report.NotMounted, Message: "not mounted"}}
	w.after(time.Second)
	w.after(eventDelay)
	w.reconciled.Pools[0].Volumes[0].Conditions = nil
	w.after(time.Minute)
	e = w.want(t, "PersistentVolumeClaim shop/data NotExported x2", "PersistentVolumeClaim shop/data NotMounted x1",
		"PersistentVolumeClaim shop/data Recovered x1")["PersistentVolumeClaim shop/data Recovered x1"]
	if e.Type != "Normal" || e.Message != "NotMounted is resolved" {
		t.Errorf("the end is %+v", e)
	}
	asked = w.count("POST events")
	w.after(2 * eventRepeatInterval)
	if n := w.count("POST events"); n != asked || len(w.states) != 0 {
		t.Errorf("after the end: %d requests, %d states", n-asked, len(w.states))
	}
	w.wantAttempts(t, 4, 0) // includes one count increment
}

// An event from before a restart is incremented, not duplicated.
func TestEventCountSurvivesRestart(t *testing.T) {
	w := newWorld(t)
	w.bind("tank/pvc-1", "shop", "data")
	w.add("pvc-1", closed)
	for range 3 {
		w.Recorder = NewRecorder(w.cfg)
		w.after(0)
		w.after(eventDelay)
	}
	w.want(t, "PersistentVolumeClaim shop/data NotExported x3")
}

// A transient condition produces neither a warning nor a recovery event.
func TestTransientConditionIsNotReported(t *testing.T) {
	w := newWorld(t)
	w.bind("tank/pvc-1", "shop", "data")
	v := w.add("pvc-1")
	for range 5 {
		v.Conditions = []volume.Condition{closed}
		w.after(time.Second)
		v.Conditions = nil
		w.after(eventDelay)
	}
	w.want(t)
	if len(w.states) != 0 || w.count("GET persistentvolumes") != 0 {
		t.Errorf("%d states", len(w.states))
	}
}

func TestInvolvedObject(t *testing.T) {
	w := newWorld(t)
	// The cases are: unbound, a custom PersistentVolume name, owned by another cluster, owned by
	// another driver, and an invalid object name.
	w.bind("tank/free", "", "")
	w.add("free", closed)
	w.bind("tank/named", "shop", "named")
	w.volumes["other-name"] = w.volumes["named"]
	delete(w.volumes, "named")
	w.add("named", closed).Owner.Volume = "other-name"
	w.add("elsewhere", closed)
	w.bind("tank/foreign", "shop", "foreign")
	w.volumes["foreign"]["spec"].(map[string]any)["csi"].(map[string]any)["driver"] = "another"
	w.add("foreign", closed)
	w.add("Odd..", closed)
	ephemeral := w.add("csi-1", closed)
	ephemeral.Ephemeral, ephemeral.Owner.Pod, ephemeral.Owner.Namespace = true, "web-0", "shop"
	w.after(0)
	w.after(eventDelay)
	recorded := w.want(t, "PersistentVolume /free NotExported x1", "PersistentVolumeClaim shop/named NotExported x1", "Pod shop/web-0 NotExported x1")
	if e := recorded["PersistentVolume /free NotExported x1"]; e.Namespace != "default" || e.InvolvedObject.UID != "uid-of-free" {
		t.Errorf("the event is %+v", e)
	}
	// A volume without an object is looked up again only after the repeat interval.
	asked := w.count("GET persistentvolumes")
	w.after(time.Minute)
	if n := w.count("GET persistentvolumes"); n != asked || n != 4 {
		t.Errorf("got %d requests, then %d", asked, n)
	}
	w.wantAttempts(t, 3, 0) // skipped events do not count as failures
}

// An unavailable pool produces one event, and no events for its volumes.
func TestPoolIsReportedOnce(t *testing.T) {
	w := newWorld(t)
	for i := range 1000 {
		w.bind(fmt.Sprintf("tank/pvc-%d", i), "shop", fmt.Sprintf("data-%d", i))
		w.add(fmt.Sprintf("pvc-%d", i))
	}
	w.reconciled.Pools[0].Volumes[7].Conditions = []volume.Condition{closed}
	w.after(0)
	w.after(eventDelay)
	c := volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolSuspended, Message: "pool tank is suspended"}
	p := &w.reconciled.Pools[0]
	p.Condition = &c
	for i := range p.Volumes {
		p.Volumes[i].Conditions = []volume.Condition{c}
	}
	for range 10 {
		w.after(eventDelay)
	}
	e := w.want(t, "PersistentVolumeClaim shop/data-7 NotExported x1", "Pod tarn/tarn-controller-0 PoolSuspended x1")["Pod tarn/tarn-controller-0 PoolSuspended x1"]
	if !strings.Contains(e.Message, "1000 volumes") || string(e.InvolvedObject.UID) != pod.UID {
		t.Errorf("the event is %+v", e)
	}
	p.Condition = nil
	for i := range p.Volumes {
		p.Volumes[i].Conditions = nil
	}
	w.after(eventDelay)
	w.want(t, "PersistentVolumeClaim shop/data-7 NotExported x1", "Pod tarn/tarn-controller-0 PoolSuspended x1",
		"PersistentVolumeClaim shop/data-7 Recovered x1", "Pod tarn/tarn-controller-0 Recovered x1")
}

// An unavailable server produces one event and masks the conditions of its volumes.
func TestServerIsReportedOnce(t *testing.T) {
	w := newWorld(t)
	down := volume.Condition{Severity: volume.Inaccessible, Reason: report.ServerUnavailable, Message: "the NFS server does not run"}
	for i := range 100 {
		w.add(fmt.Sprintf("pvc-%d", i), down).Trouble = "no server"
	}
	w.after(0)
	w.after(eventDelay)
	e := w.want(t, "Pod tarn/tarn-controller-0 ServerUnavailable x1")["Pod tarn/tarn-controller-0 ServerUnavailable x1"]
	if !strings.Contains(e.Message, "100 published volumes of protocol nfs") {
		t.Errorf("the event is %+v", e)
	}
	// While the pool is unavailable, the server's state is unknown.
	w.reconciled.Pools[0].Condition = &volume.Condition{Severity: volume.Inaccessible, Reason: report.PoolUnavailable}
	for i := range w.reconciled.Pools[0].Volumes {
		w.reconciled.Pools[0].Volumes[i].Conditions = []volume.Condition{*w.reconciled.Pools[0].Condition}
	}
	w.after(time.Second)
	w.after(eventDelay)
	w.want(t, "Pod tarn/tarn-controller-0 ServerUnavailable x1", "Pod tarn/tarn-controller-0 PoolUnavailable x1")
}

// Without a pod name, only volume events are sent.
func TestPoolEventsNeedAPodName(t *testing.T) {
	w := newWorld(t, func(c *RecorderConfig) { c.Pod = Reference{} })
	w.bind("tank/pvc-1", "shop", "data")
	w.add("pvc-1", closed)
	w.reconciled.Pools[0].Condition = &volume.Condition{Severity: volume.Degraded, Reason: report.PoolDegraded, Message: "pool tank is degraded"}
	w.after(0)
	w.after(eventDelay)
	w.want(t, "PersistentVolumeClaim shop/data NotExported x1")
}

func TestLostVolumeIsReported(t *testing.T) {
	w := newWorld(t)
	w.bind("tank/pvc-1", "shop", "data")
	w.reconciled.Lost = []report.Entry{{ID: "tank/pvc-1", Dataset: "tank/csi/pvc-1"}}
	w.after(0)
	w.after(eventDelay)
	recorded := w.want(t, "PersistentVolumeClaim shop/data DatasetMissing x1")
	if e := recorded["PersistentVolumeClaim shop/data DatasetMissing x1"]; !strings.Contains(e.Message, "tank/csi/pvc-1") {
		t.Errorf("the event is %+v", e)
	}
	w.reconciled.Lost = nil
	w.add("pvc-1")
	w.after(eventDelay)
	w.want(t, "PersistentVolumeClaim shop/data DatasetMissing x1", "PersistentVolumeClaim shop/data Recovered x1")
}

// The hourly event limit holds for any number of volumes and changing conditions.
func TestAFloodIsBounded(t *testing.T) {
	w := newWorld(t)
	for i := range 500 {
		w.bind(fmt.Sprintf("tank/pvc-%d", i), "shop", fmt.Sprintf("data-%d", i))
		w.add(fmt.Sprintf("pvc-%d", i), closed)
	}
	w.after(0)
	w.after(eventDelay)
	if n := w.count("POST events"); n != eventBurst {
		t.Errorf("%d at once", n)
	}
	for range 60 {
		w.after(time.Minute)
	}
	recorded := w.recorded()
	if n := w.count("POST events"); n > 385 || n < 380 || len(recorded) != n {
		t.Errorf("%d requests in an hour, %d events", n, len(recorded)) // repeats wait for all first reports
	}
	// Pool events take priority over queued volume events.
	w.reconciled.Pools[0].Condition = &volume.Condition{Severity: volume.Degraded, Reason: report.PoolDegraded, Message: "pool tank is degraded"}
	w.after(eventDelay)
	w.after(eventDelay)
	if _, ok := w.recorded()["Pod tarn/tarn-controller-0 PoolDegraded x1"]; !ok {
		t.Error("the pool waits")
	}
	// The state of deleted volumes is dropped.
	w.reconciled.Pools[0].Volumes = nil
	w.after(eventDelay)
	if len(w.states) != 1 {
		t.Errorf("%d states", len(w.states))
	}
}

func entries(h *logs.Hook) (list []string) {
	for _, e := range h.AllEntries() {
		list = append(list, fmt.Sprint(e.Message, ": ", e.Data[logrus.ErrorKey]))
	}
	return list
}

const notAllowed = `{"message":"events is forbidden: User \"x\" cannot create resource \"events\""}`

// A missing permission is logged once and stops the Recorder.
func TestForbiddenStopsTheRecorder(t *testing.T) {
	w := newWorld(t)
	w.bind("tank/pvc-1", "shop", "data")
	w.add("pvc-1", closed)
	w.refuse = func(*http.Request) (int, string) { return http.StatusForbidden, notAllowed }
	w.mayNot = map[string]bool{"get persistentvolumes": true, "create events": true}
	w.after(0)
	if w.after(eventDelay) {
		t.Error("it goes on")
	}
	if list := entries(w.log); len(list) != 1 || !strings.Contains(list[0], "lacks permission to get persistentvolumes") {
		t.Errorf("the log has %q", list)
	}
	w.wantAttempts(t, 0, 1)
	ended := make(chan struct{})
	go func() { w.Run(t.Context()); close(ended) }()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("Run does not end")
	}
}

// A namespace that rejects events does not block other namespaces. Causes include a quota, a
// deleted namespace and an invalid event.
func TestANamespaceMayRefuse(t *testing.T) {
	w := newWorld(t)
	for i, namespace := range []string{"full", "going", "gone", "strict", "well"} {
		w.bind(fmt.Sprintf("tank/pvc-%d", i), namespace, "data")
		w.add(fmt.Sprintf("pvc-%d", i), closed)
	}
	w.refuse = func(r *http.Request) (int, string) {
		switch {
		case strings.Contains(r.URL.Path, "/full/"):
			return http.StatusForbidden, `{"message":"exceeded quota"}`
		case strings.Contains(r.URL.Path, "/going/"):
			return http.StatusForbidden, `{"message":"it is being terminated","details":{"causes":[{"reason":"NamespaceTerminating"}]}}`
		case strings.Contains(r.URL.Path, "/gone/"):
			return http.StatusNotFound, `{"message":"namespaces \"gone\" not found"}`
		case strings.Contains(r.URL.Path, "/strict/"):
			return http.StatusUnprocessableEntity, `{"message":"it is invalid"}`
		}
		return 0, ""
	}
	w.after(0)
	for range 3 {
		if !w.after(eventRepeatInterval) {
			t.Fatal("it ends")
		}
	}
	w.want(t, "PersistentVolumeClaim well/data NotExported x3")
	w.wantAttempts(t, 3, 4*3)
	list := entries(w.log)
	for i, part := range []string{"exceeded quota", "not found", "it is invalid"} {
		if len(list) != 3 || !strings.Contains(list[i], part) {
			t.Errorf("the log has %q", list)
			break
		}
	}
}

// Requests to a failing API server back off, and events are sent after it recovers.
func TestAPIErrorsBackOff(t *testing.T) {
	w := newWorld(t)
	for i := range 100 {
		w.bind(fmt.Sprintf("tank/pvc-%d", i), "shop", fmt.Sprintf("data-%d", i))
		w.add(fmt.Sprintf("pvc-%d", i), closed)
	}
	w.refuse = func(*http.Request) (int, string) { return http.StatusServiceUnavailable, `{"message":"etcd is away"}` }
	w.after(0)
	for range 720 {
		w.after(eventPollInterval)
	}
	if n := w.count("GET persistentvolumes"); n < 10 || n > 20 {
		t.Errorf("got %d requests in an hour", n)
	}
	if list := entries(w.log); len(list) != 1 || !strings.Contains(list[0], "etcd is away") {
		t.Errorf("the log has %q", list)
	}
	w.refuse = nil
	w.after(maxBackoff)
	if n := len(w.recorded()); n != eventBurst {
		t.Errorf("got %d events", n)
	}
	w.wantAttempts(t, eventBurst, w.count("GET persistentvolumes")-eventBurst)
}

// A hung API server does not block shutdown.
func TestHungServerDoesNotBlockShutdown(t *testing.T) {
	asked := make(chan struct{}, 1)
	silent := fakeClient(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked <- struct{}{}; <-t.Context().Done() }))
	w := newWorld(t, func(c *RecorderConfig) { c.API = silent })
	w.add("pvc-1", closed)
	w.after(0)
	w.now, w.reconciled.Ended = w.now.Add(eventDelay), w.now.Add(eventDelay)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan bool, 1)
	go func() { ended <- w.runPass(ctx, w.now) }()
	<-asked
	cancel()
	select {
	case on := <-ended:
		if !on || len(entries(w.log)) != 0 {
			t.Errorf("goes on: %t; the log has %q", on, entries(w.log))
		}
	case <-time.After(time.Minute):
		t.Fatal("it does not end")
	}
}

// Event names and messages stay within the limits of Kubernetes.
func TestNamesAndMessages(t *testing.T) {
	long := strings.Repeat("a", 229) + ".b"
	e := NewEvent(driver, Reference{Name: long}, "k", "R", strings.Repeat("ü", maxMessage)+"\x00", time.Now())
	if len(e.Name) > 253 || !objectName.MatchString(e.Name) || strings.Contains(e.Name, "..") || len(e.Message) != maxMessage {
		t.Errorf("%q, %d bytes", e.Name, len(e.Message))
	}
	if m := sanitizeMessage("a\nb\x1b[1m\xff"); m != "a b [1m\uFFFD" {
		t.Errorf("the message is %q", m)
	}
	one := NewEvent(driver, Reference{Name: "n"}, "k", "R", "", time.Now()).Name
	for _, other := range []*corev1.Event{
		NewEvent("another", Reference{Name: "n"}, "k", "R", "", time.Now()),
		NewEvent(driver, Reference{Name: "n", UID: "u"}, "k", "R", "", time.Now()),
		NewEvent(driver, Reference{Name: "n"}, "l", "R", "", time.Now()),
		NewEvent(driver, Reference{Name: "n"}, "k", "S", "", time.Now()),
	} {
		if other.Name == one {
			t.Errorf("%+v has a name that another has", other)
		}
	}
}

func TestProblemIsReportedOnThePod(t *testing.T) {
	message := "restore the Secret"
	w := newWorld(t, func(c *RecorderConfig) {
		c.Findings = func() []Finding { return Findings(status.Keys{"MasterKeyMissing": message}.Examine()) }
	})
	w.after(0)
	w.after(eventDelay)
	message = ""
	w.runPass(t.Context(), w.now) // without a new reconcile
	w.want(t, "Pod tarn/tarn-controller-0 MasterKeyMissing x1", "Pod tarn/tarn-controller-0 Recovered x1")
}
