//go:build guest && long

package backup

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// postgres returns a command for a program from hack/vm/postgres.
func (h *host) postgres(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(h.Context(), "/mnt/postgres/postgres", args...)
	cmd.Env = append(os.Environ(), "PGHOST=/tmp", "PGDATABASE=postgres", "TZ=UTC0")
	return cmd
}

func (h *host) runPostgres(args ...string) string {
	h.Helper()
	out, err := h.postgres(args...).CombinedOutput()
	if err != nil {
		h.Fatalf("%q: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (h *host) query(sql string) string { return h.runPostgres("psql", "-Atc", sql) }

// startPostgres runs a program until the pods stop.
func (h *host) startPostgres(args ...string) {
	cmd := h.postgres(args...)
	cmd.Stderr = os.Stderr
	// The context ends before the cleanup. After the default SIGKILL, the server's children would keep the mount busy.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(unix.SIGQUIT) }, time.Minute
	check(h, cmd.Start())
	h.unpublish = append(h.unpublish, func() { cmd.Cancel(); cmd.Wait() })
}

func (h *host) startDatabase(dir string) {
	h.startPostgres("postgres", "-D", dir, "-k", "/tmp", "--listen_addresses=", "--jit=off", "--max_wal_size=8MB", "--checkpoint_warning=0",
		"--log_checkpoints=off", "--wal_level=minimal", "--max_wal_senders=0", "--recovery_init_sync_method=syncfs")
	patiently.Retry(h, "the database", func() error { return h.postgres("pg_isready").Run() })
}

func TestPostgresOnNFS(t *testing.T)  { testPostgres(t, "nfs") }
func TestPostgresOnExt4(t *testing.T) { testPostgres(t, "ext4") }

func testPostgres(t *testing.T, kind string) {
	h := newHost(t, newStore(t).serveS3())
	c := h.create("db", kind, 128*mib, "mode=0777")
	dir := c.startPod() + "/pg"
	h.runPostgres("initdb", "--data-checksums", "--wal-segsize=1", "--no-locale", "--no-sync", dir)
	h.sh("sync", "--file-system", dir)
	h.startDatabase(dir)
	h.runPostgres("pgbench", "--initialize", "--init-steps=dtGp")
	// One client commits in the order of mtime.
	h.startPostgres("pgbench", "--no-vacuum", "--time=3600", "--rate=3")
	transactions := func() int {
		n, err := strconv.Atoi(h.query("select count(*) from pgbench_history"))
		check(t, err)
		return n
	}
	patiently.Until(t, "30 transactions", func() bool { return transactions() >= 30 })
	const history = "select * from pgbench_history order by mtime"
	before := h.query(history)
	h.backup("run", 1)
	total := transactions()

	h, _ = h.replace()
	h.startDatabase(c.on(h).startPod() + "/pg")
	restored := transactions()
	t.Logf("transactions: %d before the backup, %d restored, %d after it", strings.Count(before, "\n")+1, restored, total)
	if !strings.HasPrefix(h.query(history), before) {
		t.Error("transactions from before the backup are lost")
	}
	if restored >= total {
		t.Error("pgbench did not write during the backup")
	}
	if sums := h.query(`select sum(delta) from pgbench_history union select sum(abalance) from pgbench_accounts
		union select sum(tbalance) from pgbench_tellers union select sum(bbalance) from pgbench_branches`); strings.Contains(sums, "\n") {
		t.Errorf("the balances differ:\n%s", sums)
	}
	h.runPostgres("pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check")
}
