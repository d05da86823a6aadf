//go:build faults

package steps

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/inprocess"
	"github.com/tarn-csi/tarn/test/poll"
)

var (
	errKilled   = errors.New("the process is killed")
	errInjected = errors.New("a fault was injected")
)

// fakes is a World based on test/inprocess. It simulates a kill by suppressing all later
// side effects.
type fakes struct {
	*inprocess.Driver
	conn *grpc.ClientConn
	// rotateKey gives the KMS a new key, and its client the new status.
	rotateKey func()

	mu     sync.Mutex
	active bool
	what   string
	at     int
	steps  []string
	hit    bool
	dead   bool
	healed chan struct{}
	// running is how many calls are being served.
	running sync.WaitGroup
}

func newFakes(t *testing.T, u Use) *fakes {
	t.Helper()
	w := &fakes{}
	var plugins kms.Clients
	if u.encrypted() {
		plugin := fakekms.Start(t)
		plugins = kms.Clients{plugin.Client(t, "local", time.Minute)}
		w.rotateKey = func() {
			plugin.Rotate()
			if _, err := plugins[0].Refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		w.rotateKey() // a status that arrived after the first reconcile would start another
	}
	w.Driver = inprocess.Start(t, func(p *inprocess.Parts) {
		p.Before = []grpc.UnaryServerInterceptor{w.serve}
		p.Pods.Pool, p.KMS = pool, plugins
		if u.Secrets != nil {
			p.CHAP = volume.CHAPSecrets
		}
	})
	var err error
	if w.conn, err = grpc.NewClient(w.Endpoint, grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.conn.Close() })
	failpoint.Set(w.begin)
	t.Cleanup(func() { failpoint.Set(nil) })
	return w
}

func (w *fakes) serve(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	w.running.Add(1)
	defer w.running.Done()
	return handler(ctx, req)
}

func (w *fakes) Hit() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hit
}

func (w *fakes) Reconcile(ctx context.Context) error { return w.Volumes.Reconcile(ctx) }

func (w *fakes) Keys(ctx context.Context, action, target string) error {
	r := keyring.Request{Action: keyring.Action(action), Volume: target, All: target == allVolumes}
	list, err := w.Volumes.Keys().Manage(ctx, r, func(admin.Progress) {})
	for _, o := range list {
		if o.Error != "" {
			return errors.New(o.Error)
		}
	}
	return err
}

func (w *fakes) Conn() *grpc.ClientConn { return w.conn }
func (w *fakes) NodeID() string         { return w.Driver.Node.ID.String() }
func (w *fakes) Dir() string            { return w.Storage.Dir("pods") }

func (w *fakes) begin(ctx context.Context, kind failpoint.Kind, name string) (func(), error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.dead:
		return nil, errKilled
	case !w.active, inprocess.IsBackground(ctx):
		return func() {}, nil
	}
	w.steps = append(w.steps, Normalize(string(kind)+" "+name))
	if len(w.steps) != w.at {
		return func() {}, nil
	}
	switch w.what {
	case KillBefore:
		w.hit, w.dead = true, true
		return nil, errKilled
	case Fail:
		w.hit = true
		return nil, errInjected
	case Hang:
		w.hit = true
		healed := w.healed
		w.mu.Unlock()
		defer w.mu.Lock()
		select {
		case <-healed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() {}, nil
}

func (w *fakes) Plan(what string, at int) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.active, w.what, w.at, w.steps, w.hit, w.healed = true, what, at, nil, false, make(chan struct{})
	return nil
}

// End implements World. It also handles a kill after the last step, which loses the
// response.
func (w *fakes) End(context.Context) (Outcome, error) {
	// A cancelled call must return even if one of its steps hangs.
	w.running.Wait()
	w.mu.Lock()
	if w.what == KillBefore && w.at == len(w.steps)+1 {
		w.hit, w.dead = true, true
	}
	o := Outcome{Steps: slices.Clone(w.steps), Hit: w.hit}
	w.active = false
	dead := w.dead
	close(w.healed)
	w.mu.Unlock()
	if dead {
		w.Driver.Stop()
		w.mu.Lock()
		w.dead = false
		w.mu.Unlock()
		w.Driver.Restart()
	}
	return o, nil
}

func (w *fakes) State() ([]string, error) {
	var list []string
	for _, name := range w.Storage.Pool.Names() {
		d, err := w.Storage.Pool.Get(context.Background(), name)
		if err != nil {
			return nil, err
		}
		if name == "tank" || name == "tank/csi" || strings.HasSuffix(name, "/.tombstones") || strings.HasSuffix(name, "/.incoming") {
			continue
		}
		list = append(list, "dataset "+name)
		for property, value := range d.LocalPrefix("") {
			if property == "tarn:deleted" && !strings.Contains(name, "/.tombstone") {
				continue // an interrupted restore can leave this mark, which has no effect on a volume
			}
			list = append(list, name+" "+property+"="+value)
		}
		if at, mounted, err := w.Storage.Pool.MountedAt(context.Background(), name); err == nil && mounted {
			list = append(list, fmt.Sprintf("%s is mounted at %s with root %+v", name, filepath.Base(at), w.Storage.Pool.RootOf(name)))
		}
	}
	list = append(append(append(list, w.Storage.Exports()...), w.Storage.Targets()...), w.Driver.Node.Left()...)
	for _, v := range w.Driver.Node.Violations() {
		list = append(list, "violation: "+v)
	}
	for _, dir := range []string{"state", "chap", "nfs/etc", "pods", "run"} {
		files, err := filesBelow(w.Storage.Dir(dir))
		if err != nil {
			return nil, err
		}
		list = append(list, files...)
	}
	for k := range list {
		list[k] = Normalize(strings.ReplaceAll(list[k], w.Storage.Dir(""), ""))
	}
	slices.Sort(list)
	return list, nil
}

// filesBelow lists the files below dir. It omits directories, which belong to the
// orchestrator, except for the staging paths of ephemeral volumes.
func filesBelow(dir string) ([]string, error) {
	var list []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == stagerecord.FormattedDir {
			return fs.SkipDir // these marks outlive their volumes
		}
		if errors.Is(err, fs.ErrNotExist) || filepath.Base(path) == "keys.lock" { // all keys share this file
			return nil
		}
		if err == nil && (!d.IsDir() || strings.Contains(path, "/ephemeral/")) {
			list = append(list, "file "+path)
		}
		return err
	})
	return list, err
}

func (w *fakes) Write(path string, block bool, data []byte) error {
	return w.Driver.Node.Write(path, block, data)
}

func (w *fakes) Read(path string, block bool, size int) ([]byte, error) {
	return w.Driver.Node.Read(path, block, size)
}

// On a slow machine, the controller's timers fire in the middle of a tour.
func TestStepsOfTheReconcileDoNotCount(t *testing.T) {
	w := newFakes(t, Use{Parameters: map[string]string{"encryption": "on"}})
	before := w.Volumes.Reconciler().Last().Passes
	if err := w.Plan(Count, 0); err != nil {
		t.Fatal(err)
	}
	w.rotateKey()
	poll.Until(t, "a reconcile", func() bool { return w.Volumes.Reconciler().Last().Passes > before })
	if o, err := w.End(t.Context()); err != nil || len(o.Steps) > 0 {
		t.Errorf("got the steps %q: %v", o.Steps, err)
	}
}

// Each call of a lifecycle is killed, fails and hangs at each of its steps.
func TestEachStepOnFakes(t *testing.T) { tourFakes(t, Uses, nil, "testdata/fakes.txt") }

func tourFakes(t *testing.T, uses []Use, calls func(*lifecycle) []call, countsFile string) {
	counted := counts{}
	for _, u := range uses {
		t.Run(u.Name, func(t *testing.T) {
			tour := func(t *testing.T, disturb func(string) (string, int), reference *Report) Report {
				t.Helper()
				r, err := Tour{
					World: newFakes(t, u), Use: u, Disturb: disturb, HangFor: 20 * time.Millisecond, Timeout: poll.DefaultLimit,
					Logf: t.Logf, calls: calls,
				}.Run(t.Context(), reference)
				if err != nil {
					t.Error(err)
				}
				return r
			}
			undisturbed := tour(t, func(string) (string, int) { return Count, 0 }, nil)
			if t.Failed() {
				return
			}
			counted.add(u, undisturbed)
			most := 0 // steps of a call
			for _, steps := range undisturbed.Steps {
				most = max(most, len(steps))
			}
			for _, what := range []string{KillBefore, Fail, Hang} {
				for k := 1; k <= most+1; k++ {
					disturb := func(call string) (string, int) {
						n := len(undisturbed.Steps[call])
						if what == KillBefore {
							n++ // after the last
						}
						if k > n {
							return Count, 0
						}
						return what, k
					}
					t.Run(what, func(t *testing.T) { tour(t, disturb, &undisturbed) })
				}
			}
		})
	}
	if !t.Failed() {
		counted.compare(t, countsFile, true)
	}
}

// TestMain keeps temporary files in memory if possible, because they are synced thousands of
// times.
func TestMain(m *testing.M) {
	const memory = "/dev/shm"
	if info, err := os.Stat(memory); err == nil && info.IsDir() {
		if err := os.Setenv("TMPDIR", memory); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}
