//go:build guest && long

package steps

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/faults/storm"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// real is a World with real ZFS, NFS and iSCSI, and a daemon process that is really killed.
type real struct {
	pool   realdaemon.Pool
	daemon *realdaemon.Daemon
	dir    string // directory of the failpoint plan
	plans  int
	what   string
	at     int
}

func newReal(t *testing.T, u Use) *real {
	t.Helper()
	root, err := realdaemon.Root()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "steps-") // short: a socket's path is bounded
	if err != nil {
		t.Fatal(err)
	}
	w := &real{pool: realdaemon.Pool{Name: "steps", Dir: dir}, dir: filepath.Join(dir, "plan.d")}
	if err := errors.Join(os.Mkdir(w.dir, 0o700), w.pool.Up(t.Context())); err != nil {
		t.Fatal(err)
	}
	w.daemon = &realdaemon.Daemon{
		Dir: dir, Pool: pool + "=" + w.pool.Parent(), Binary: filepath.Join(root, "bin", "tarn-faults"),
		Env: []string{"TARN_FAULTS=" + w.dir}, Args: []string{"--reconcile-interval", "12h"},
	}
	if u.encrypted() {
		file := filepath.Join(dir, "tarn.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "kms: [{name: local, endpoint: %q, timeout: 1m}]", fakekms.Start(t).Endpoint()), 0o600); err != nil {
			t.Fatal(err)
		}
		w.daemon.Args = append(w.daemon.Args, "--config", file)
	}
	if u.Secrets != nil {
		w.daemon.Args = append(w.daemon.Args, "--chap", "secrets")
	}
	if err := w.daemon.Start(t.Context()); err != nil {
		t.Fatalf("%v\n%s", err, w.daemon.Log())
	}
	t.Cleanup(func() {
		if t.Failed() {
			log := w.daemon.Log()
			t.Logf("the end of the daemon's log:\n%s", log[max(0, len(log)-8000):])
		}
		w.daemon.Kill()
		if err := errors.Join(w.pool.Down(context.Background()), realdaemon.RemoveDir(dir)); err != nil {
			t.Error(err)
		}
	})
	return w
}

func (w *real) Conn() *grpc.ClientConn { return w.daemon.Conn() }
func (w *real) NodeID() string         { return "node-1@" + realdaemon.Address }
func (w *real) Dir() string            { return filepath.Join(w.daemon.Dir, "pods") }

func (w *real) Plan(what string, at int) error {
	w.plans++
	w.what, w.at = what, at
	if err := os.WriteFile(filepath.Join(w.dir, "log"), nil, 0o600); err != nil {
		return err
	}
	next := filepath.Join(w.dir, "next")
	text := fmt.Sprintf("%d %s %d\n", w.plans, what, at)
	return errors.Join(os.WriteFile(next, []byte(text), 0o600), os.Rename(next, filepath.Join(w.dir, "plan")))
}

func (w *real) steps() []string {
	raw, err := os.ReadFile(filepath.Join(w.dir, "log"))
	if err != nil {
		return nil
	}
	var list []string
	for line := range strings.Lines(string(raw)) {
		list = append(list, Normalize(strings.TrimSpace(line)))
	}
	return list
}

func (w *real) Hit() bool { return w.at > 0 && len(w.steps()) >= w.at }

func (w *real) End(ctx context.Context) (Outcome, error) {
	o := Outcome{Steps: w.steps(), Hit: w.Hit()}
	killed := o.Hit && (w.what == KillBefore || w.what == KillAfter)
	if killed && !w.ended() {
		return o, errors.New("the daemon goes on")
	}
	if err := os.Remove(filepath.Join(w.dir, "plan")); err != nil {
		return o, err
	}
	if !killed {
		return o, nil
	}
	w.daemon.Kill() // only waits for it
	return o, w.daemon.Start(ctx)
}

// ended waits for the daemon to exit.
func (w *real) ended() bool {
	return poll.Within(time.Minute).Wait(context.Background(), "the end of the daemon", poll.Done(func() (bool, error) {
		return errors.Is(unix.Kill(w.daemon.PID(), 0), unix.ESRCH), nil
	})) == nil
}

func (w *real) Reconcile(ctx context.Context) error {
	return errors.Join(w.daemon.Stop(ctx), w.daemon.Start(ctx))
}

func (w *real) Keys(ctx context.Context, action, target string) error {
	if out, err := w.daemon.Command(ctx, "keys", action, target); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// volatile matches values that differ between runs on a real host: disk names, session names
// and snapshot GUIDs.
var volatile = regexp.MustCompile(`\bsd[a-z]+\b|\bsession[0-9]+|"guid":"[0-9]+"`)

func (w *real) State() ([]string, error) {
	list, err := realdaemon.State(w.pool, w.daemon.Dir)
	if err != nil {
		return nil, err
	}
	out, err := realhost.Output("zfs", "get", "-H", "-o", "name,property,value", "-s", "local,received", "-t", "filesystem,volume,snapshot", "-r", "all", w.pool.Parent())
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(out) {
		name, _, _ := strings.Cut(line, "\t")
		below := strings.TrimPrefix(strings.TrimPrefix(name, w.pool.Parent()), "/")
		if below != "" && !realdaemon.IsContainer(below) {
			list = append(list, strings.ReplaceAll(strings.TrimSpace(line), "\t", " "))
		}
	}
	for _, dir := range []string{"/sys/kernel/config/target/iscsi", "/sys/kernel/config/target/core", "/etc/exports.d", w.Dir(), filepath.Join(w.daemon.Dir, "state")} {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Name() == stagerecord.FormattedDir {
				return fs.SkipDir // these marks outlive their volumes
			}
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return err
			case d.IsDir() && (d.Name() == "statistics" || d.Name() == "staging" || d.Name() == "target" && strings.HasPrefix(path, w.Dir())):
				return fs.SkipDir
			}
			if strings.HasPrefix(path, "/sys/") == (d.IsDir() || d.Type()&fs.ModeSymlink != 0) {
				list = append(list, "path "+path)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for k := range list {
		list[k] = volatile.ReplaceAllString(Normalize(list[k]), "OTHER")
	}
	slices.Sort(list)
	return list, nil
}

// fileIn returns the workload's file, or the device itself.
func fileIn(path string, block bool) string {
	if block {
		return path
	}
	return filepath.Join(path, "data")
}

func (w *real) Write(path string, block bool, data []byte) error {
	flags := os.O_WRONLY
	if !block {
		flags |= os.O_CREATE
	}
	f, err := os.OpenFile(fileIn(path, block), flags, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func (w *real) Read(path string, block bool, size int) ([]byte, error) {
	f, err := os.Open(fileIn(path, block))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data := make([]byte, size)
	n, err := f.Read(data)
	return data[:n], err
}

func (w *real) tour(t *testing.T, u Use, disturb func(string) (string, int), reference *Report) Report {
	t.Helper()
	start := time.Now()
	r, err := Tour{
		World: w, Use: u, Disturb: disturb, HangFor: 2 * time.Second, Timeout: 3 * time.Minute, Logf: t.Logf,
	}.Run(t.Context(), reference)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s: a tour with %d disturbances took %s", u.Name, r.Hits, time.Since(start).Round(time.Second))
	return r
}

func undisturbed(string) (string, int) { return Count, 0 }

// sampler returns a function that selects the indexes of TARN_TOURS out of n tours, or of all if that is unset.
func sampler(t *testing.T) func(n int) []int {
	seed, err := storm.Seed()
	if err != nil {
		t.Fatal(err)
	}
	random, text := rand.New(rand.NewPCG(seed, 0)), os.Getenv("TARN_TOURS")
	if text == "" {
		return random.Perm
	}
	size, err := strconv.Atoi(text)
	if err != nil || size < 1 {
		t.Fatalf("TARN_TOURS is %q: set it to a positive number", text)
	}
	t.Logf("repeat with TARN_SEED=%d", seed)
	return func(n int) []int { return random.Perm(n)[:min(n, size)] }
}

// Each fault is injected at each step of each call on a real kernel.
func TestEachStepInGuest(t *testing.T) {
	sample := sampler(t)
	for _, u := range Uses {
		t.Run(u.Name, func(t *testing.T) {
			w := newReal(t, u)
			w.tour(t, u, undisturbed, nil) // creates the pool's one-time objects
			reference := w.tour(t, u, undisturbed, nil)
			counted := counts{}
			counted.add(u, reference)
			counted.compare(t, "testdata/guest.txt", false)
			most := 0 // steps of a call
			for _, steps := range reference.Steps {
				most = max(most, len(steps))
			}
			faults := []string{KillBefore, KillAfter, Fail, Hang}
			selected := sample(len(faults) * most)
			for i, what := range faults {
				for k := 1; k <= most; k++ {
					if !slices.Contains(selected, i*most+k-1) {
						continue
					}
					disturb := func(call string) (string, int) {
						if k > len(reference.Steps[call]) {
							return Count, 0
						}
						return what, k
					}
					if !t.Run(fmt.Sprint(what, "-", k), func(t *testing.T) { w.tour(t, u, disturb, &reference) }) {
						return // later tours would inherit the failure
					}
				}
			}
		})
	}
}
