package nodeloss

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	corev1 "k8s.io/api/core/v1"
	utilcache "k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
)

const (
	workers = 4
	// nextStep is the pause after a change. It also joins the changes of many attachments into one pass.
	nextStep = 200 * time.Millisecond
	// A lost node gets a pass after waitingInterval while a claim waits there, and otherwise after idleInterval.
	waitingInterval, idleInterval = 10 * time.Second, 5 * time.Minute
	// eventLifetime is how long Kubernetes keeps an event by default. maxEvents limits those that a Mover remembers.
	eventLifetime, maxEvents = time.Hour, 10000
)

// Config holds the settings and dependencies of a Mover.
type Config struct {
	API    *kube.Client
	Driver string
	// Delay is how long a node must be lost before its pods move. With zero, a Mover only reports, and needs no access to pods.
	Delay time.Duration
	// Ask is like publish.Publisher.NodeAccess on the host that serves the volume.
	Ask func(ctx context.Context, volumeID, node string) (report.NodeAccess, error)
	// CheckFit returns an error while this process must leave the work to another.
	CheckFit func() error
	// Events is false if Tarn must create no events.
	Events bool
	Log    logrus.FieldLogger
}

// Mover moves the pods of lost nodes. It is safe for concurrent use.
type Mover struct {
	cfg                Config
	nodes, attachments cache.SharedIndexInformer
	queue              workqueue.TypedDelayingInterface[string]
	told               *utilcache.LRUExpireCache
	logOnce            op.LogOnce

	mu     sync.Mutex
	losses map[string]*loss
	// term is the context of this Mover's leadership, which began at termBegan. It is nil before the first.
	term      context.Context
	termBegan time.Time
	// leaseErr is the error of the last attempt to read the election's Lease.
	leaseErr error
}

// loss is one continuous silence of a node. It begins before Kubernetes sets the taint.
type loss struct {
	// known and failure belong to the node's pass. The other fields need Mover.mu.
	known   bindings
	failure error
	// node is the last state of the Node. It outlasts the deletion of a Node that has the taint.
	node *corev1.Node
	// tainted comes from this machine's clock, because that of the taint can differ.
	tainted time.Time
	waiting []status.WaitingClaim
}

// New returns a Mover. It sends no request before Run.
func New(cfg Config) (*Mover, error) {
	m := &Mover{cfg: cfg, queue: workqueue.NewTypedDelayingQueue[string](), told: utilcache.NewLRUExpireCache(maxEvents), losses: map[string]*loss{}}
	var nodesErr, attachmentsErr error
	m.nodes, nodesErr = follow(m, cfg.API.Watches.Core.Nodes(), shrinkNode, (*corev1.Node).GetName)
	m.attachments, attachmentsErr = follow(m, cfg.API.Watches.Storage.VolumeAttachments(), shrinkAttachment, m.nodeOfAttachment)
	return m, errors.Join(nodesErr, attachmentsErr)
}

// Run works until ctx ends.
func (m *Mover) Run(ctx context.Context) (err error) {
	var work sync.WaitGroup
	defer work.Wait()
	defer m.queue.ShutDown()
	work.Go(func() { m.nodes.RunWithContext(ctx) })
	work.Go(func() { m.attachments.RunWithContext(ctx) })
	if !cache.WaitForCacheSync(ctx.Done(), m.nodes.HasSynced, m.attachments.HasSynced) {
		return nil
	}
	for range workers {
		work.Go(func() {
			for m.serveNext(ctx) {
			}
		})
	}
	if m.cfg.Delay == 0 {
		<-ctx.Done()
		return nil
	}
	return m.campaign(ctx)
}

// Waiting returns the claims that wait on a lost node. It does not block.
func (m *Mover) Waiting() (list []status.WaitingClaim) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(m.losses)) {
		list = append(list, m.losses[node].waiting...)
	}
	return list
}

// notice follows each change of a node or of its attachments.
func (m *Mover) notice(node string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, l := m.cachedNode(node), m.losses[node]
	wasLost := l != nil && lostTaint(l.node) != nil
	switch {
	case n == nil && wasLost:
	case n == nil || readiness(n) != corev1.ConditionUnknown:
		delete(m.losses, node)
		return
	case l == nil:
		m.losses[node] = &loss{known: bindings{}, node: n, tainted: time.Now()}
	case wasLost:
		l.node = n
	default:
		l.node, l.tainted = n, time.Now()
	}
	m.queue.AddAfter(node, nextStep)
}

func (m *Mover) serveNext(ctx context.Context) bool {
	name, hasEnded := m.queue.Get()
	if hasEnded {
		return false
	}
	defer m.queue.Done(name)
	m.mu.Lock()
	l := m.losses[name]
	m.mu.Unlock()
	if l == nil {
		return true
	}
	pause, err := m.pass(ctx, l)
	if ctx.Err() == nil && m.logOnce.IsNewError("node "+name, err) {
		m.cfg.Log.WithError(err).WithField("node", name).Warn("cannot move the pods of a lost node, will retry")
	}
	m.queue.AddAfter(name, pause)
	return true
}

// pass returns the time until the next one.
func (m *Mover) pass(ctx context.Context, l *loss) (time.Duration, error) {
	m.mu.Lock()
	node, tainted, leaseErr := l.node, l.tainted, m.leaseErr
	if isLeading(m.term) {
		leaseErr = nil // a leader renews its Lease without reading it
	}
	m.mu.Unlock()
	s, err := m.read(ctx, node, l.known)
	if s.failure = cmp.Or(err, leaseErr, l.failure); err != nil {
		s.pods, s.unfinalized, s.halt = nil, nil, s.failed(err)
	}
	waiting := s.waiting()
	m.mu.Lock()
	l.waiting = waiting
	if err == nil && len(waiting) == 0 && m.cachedNode(s.node) == nil {
		delete(m.losses, s.node)
	}
	// A new leader waits again, because the API server may have been away, and the node has had no chance to report.
	term, early := m.term, m.cfg.Delay-min(time.Since(tainted), time.Since(m.termBegan))
	m.mu.Unlock()
	switch {
	case err == nil && len(waiting) == 0:
		return idleInterval, nil
	case s.halt != hindrance{} || !isLeading(term):
		return waitingInterval, err
	case early > 0:
		return min(early, waitingInterval), nil
	}
	l.failure = m.act(term, s)
	return waitingInterval, l.failure
}
