//go:build vm

package years

import (
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/test/lab"
)

// postgres starts a script line that runs a program from hack/vm/postgres.
const postgres = "env PGHOST=/tmp PGDATABASE=postgres TZ=UTC0 /mnt/postgres/postgres "

// accounts replaces pgbench's minimum of 100,000 rows. An emulated host encrypts in software, at a high priority,
// so the checkpoint of a larger table stalls all its commands.
const accounts = "10000"

// database is a PostgreSQL server and its pgbench, which run on the node of a cluster.
type database struct {
	*lab.Cluster
	dir string
}

// history identifies the transactions from the first up to a moment.
type history struct {
	count  int
	digest string
}

func (d database) query(sql string) string {
	d.T.Helper()
	return d.Node.Sh(postgres + "psql -XAtc " + lab.Quote(sql))
}

// create starts a new database. Its single client commits the rows of pgbench_history in the order of their IDs.
func (d database) create() {
	d.Node.Sh(postgres + "initdb --data-checksums --wal-segsize=1 --no-locale --no-sync " + d.dir + "; sync --file-system " + d.dir)
	d.start()
	d.Node.Sh(postgres + "pgbench --initialize --init-steps=dtp")
	d.query(`insert into pgbench_branches values (1, 0); insert into pgbench_tellers select generate_series(1, 10), 1, 0;
insert into pgbench_accounts select generate_series(1, ` + accounts + `), 1, 0, ''; alter table pgbench_history add id bigserial; create extension amcheck`)
	d.startLoad()
}

// start gives the server so few buffers that each check reads the tables from the volume.
// systemd does not restart it, and stops it as its container image does.
func (d database) start() {
	d.Node.Sh("systemd-run --collect --unit postgres -p KillMode=mixed -p KillSignal=SIGINT -p TimeoutStopSec=30 " + postgres + "postgres -D " + d.dir +
		" -k /tmp --listen_addresses= --shared_buffers=1MB --jit=off --max_wal_size=8MB --checkpoint_warning=0 --log_checkpoints=off" +
		" --wal_level=minimal --max_wal_senders=0 --recovery_init_sync_method=syncfs")
	d.Soon(d.Node, postgres+"pg_isready")
}

// startLoad starts pgbench, which exits after any failed transaction.
func (d database) startLoad() {
	d.Node.Sh(postgres + "pgbench --show-script=tpcb-like 2>&1 | sed '1d; s/100000/" + accounts + "/' >/run/load.sql")
	d.Node.Sh("systemd-run --collect --unit pgbench " + postgres + "pgbench --no-vacuum --time=86400 --rate=1 --file=/run/load.sql")
}

// stop also accepts units that have failed.
func (d database) stop() {
	d.Node.Sh("systemctl stop 'pgbench*' 'postgres*'")
}

// firstOf returns the oldest transactions. PostgreSQL shows a transaction only after it has synced the commit.
func (d database) firstOf(limit string) (h history) {
	d.T.Helper()
	out := d.query("select count(*) || ' ' || md5(coalesce(string_agg(h::text, '' order by id), '')) from (select * from pgbench_history order by id limit " + limit + ") h")
	_, err := fmt.Sscan(out, &h.count, &h.digest)
	d.Node.Must(err)
	return h
}

// committed returns all transactions, without waiting for new ones.
func (d database) committed() history { return d.firstOf("all") }

// advance waits for further transactions, and returns all.
func (d database) advance() history {
	d.T.Helper()
	d.Soon(d.Node, fmt.Sprintf("systemctl is-active pgbench; (($(%spsql -XAtc 'select count(*) from pgbench_history') >= %d))", postgres, d.committed().count+5))
	return d.committed()
}

// wantIntact expects the promised transactions, equal balances, and tables that match their checksums and indexes.
func (d database) wantIntact(promised history) {
	d.T.Helper()
	d.query("checkpoint")
	d.Node.Sh("echo 1 >/proc/sys/vm/drop_caches")
	if got := d.firstOf(fmt.Sprint(promised.count)); got != promised {
		d.T.Fatalf("the database starts with the transactions %v, want %v", got, promised)
	}
	if sums := d.query(`select sum(delta) from pgbench_history union select sum(abalance) from pgbench_accounts
union select sum(tbalance) from pgbench_tellers union select sum(bbalance) from pgbench_branches`); strings.Contains(sums, "\n") {
		d.T.Fatalf("the balances differ:\n%s", sums)
	}
	d.Node.Sh(postgres + "pg_amcheck --heapallindexed --table 'pgbench_*' >&2")
	d.T.Logf("the database is consistent, with %d transactions of which %d were promised", d.committed().count, promised.count)
}
