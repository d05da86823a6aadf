package help

// inspectTopics describes the commands that change nothing in Tarn.
var inspectTopics = map[string]topic{
	"": {plugin: variant{
		summary: "Operate Tarn through kubectl",
		about: `Operate Tarn through kubectl. The plugin finds the right pod, and runs the command
there with your own rights. -n is the namespace of the claims, and never Tarn's.`,
		examples: `{tarn} status
{tarn} describe data -n shop
{tarn} backup restore data -n shop --as data-restored --apply`,
	}},
	"status": {plugin: variant{
		summary: "Show the problems, hosts, nodes, pools and protection",
		about: `Show the problems, hosts and pools on one screen, and count the claims that have
snapshots, a backup and a standby. The command also covers the nodes and Tarn's own
pods.`,
		examples: `{tarn} status`,
	}},
	"describe": {
		about: `Show the export and the conditions of a volume, and the age of its last snapshot,
backup and standby copy. The history lists all that the claim can go back to, even if it
is deleted, with the command for each.`,
		examples: `{tarn} describe shop/data
{tarn} describe shop/data --decision`,
		tarn: variant{
			summary: "Show the state of a volume, and what you would get back if you lost it",
			about: `The daemon must be running. With the volume's ID, a router also shows what remains of
a volume whose host is down, and exits with 1.`,
		},
		plugin: variant{
			summary: "Show why a claim is not mounted, and how it is protected",
			about: `The output begins with the claim's pods, attachments, nodes and events, and a verdict
that names the first obstacle to a mount.`,
		},
	},
	"ui": {plugin: variant{
		summary: "Open the status page in a browser",
		about:   `Serve the status page on this computer until you press Ctrl-C, and open it in a browser.`,
		examples: `{tarn} ui
{tarn} ui --port 8080 --no-browser`,
	}},
	"volumes": {
		summary:  "List the volumes and the state of their exports",
		synonyms: []string{"list", "get"},
		about: `List the volumes and the actual state of their exports. DATA, SNAPSHOTS and RESERVED
add up to the space that a volume takes from its pool. If a pool cannot be read, the
command lists the other pools and exits with status 1.

With --pv-yaml, print Kubernetes PersistentVolume objects to recover a lost cluster.
Deleted, unfinished and damaged volumes are skipped. Skipped volumes and warnings
are reported on stderr and set the exit status to 1.`,
		examples: `{tarn} volumes
{tarn} volumes --namespace shop --sort used -o wide
{tarn} volumes --pv-yaml --storage-class nfs=tarn-nfs`,
		tarn:   variant{about: readsPools},
		plugin: variant{about: listsNamespace, examples: `{tarn} volumes -A --problems`},
	},
	"top": {
		summary: "Show the operations and bytes per second of each volume",
		about: `Show the reads and writes of each volume, busiest first. On a terminal, the table is
refreshed until you press Ctrl-C. Otherwise, and with --output, the command prints one
measurement. If a pool cannot be read, it shows the other pools and exits with status 1.`,
		examples: `{tarn} top
{tarn} top --namespace shop --sort operations
{tarn} top --interval 10s --count 6 -o json`,
		tarn:   variant{about: readsPools},
		plugin: variant{about: listsNamespace},
	},
	"snapshots": {
		summary: "List the snapshots, including those of other tools",
		about: `List the snapshots of volumes, with their age, size and clones. The list includes the
snapshots of other tools and of deleted volumes. USED is the space that deleting only
this snapshot would free, and DATA is all the data in the snapshot. If a pool cannot be
read, the command lists the other pools and exits with status 1.`,
		examples: `{tarn} snapshots --sort used
{tarn} snapshots shop/data -o wide`,
		tarn:   variant{about: readsPools},
		plugin: variant{about: listsNamespace},
	},
	"pool": {plugin: variant{summary: "Show the pools and their standbys", examples: `{tarn} pool status`}},
	"pool status": {
		summary: "Show the role of each pool and the age of its standby",
		about: `Show whether a host has the active copy of each pool, how old the standby is, and
which diverged datasets the host has kept. A router shows all its hosts.`,
		examples: `{tarn} pool status`,
	},
	"directory": {
		summary: "Show which host serves each pool, and the subscribed nodes",
		about: `Show which host serves each pool. The answers come from the directory, a service
on each storage host that tells nodes where its pools are. Nodes subscribe to it so
that they can follow a pool to another host. The command also lists these nodes.

Without --watch, the exit status is 1 if a server does not answer or if several
hosts claim one pool.`,
		examples: `{tarn} directory
{tarn} directory --watch`,
		tarn: variant{about: `On a storage host, the command asks the hosts that share a pool with it. On a
node, it asks each host of the list.`},
	},
	"check": {
		about: `Check the tools, kernel modules, services, pools and exports that a machine needs
for its mode and protocols. Each result is OK, or WARN or FAIL with a suggested fix.
A running daemon adds its problems, such as a full pool or an expiring certificate.
In a router, the command checks all storage hosts and compares their settings.

The command changes nothing. The exit status is 1 if any result is FAIL.`,
		tarn: variant{
			summary: "Check that this host is ready for Tarn and suggest fixes",
			about:   daemonIsOptional,
			examples: `{tarn} check --config /etc/tarn/tarn.yaml
# Check a node and its connection to the storage host
{tarn} check --mode node --address 192.0.2.10`,
		},
		plugin: variant{
			summary: "Check the storage hosts or a node, and suggest fixes",
			examples: `{tarn} check
{tarn} check --node worker-1`,
		},
	},
	"report": {
		summary: "Write an archive to attach to a bug report",
		about: `Write the versions, checks, configuration, volumes, exports, sessions and recent
logs of a machine to one archive. It holds names and addresses, but no key or
password. A part that fails or hangs is left out, and is named in the output.
In a router, the archive also has the report of each storage host.

FILE is a new file, by default tarn-report-TIME.tar.gz. With "-", the archive goes
to standard output.`,
		examples: `{tarn} report`,
		tarn: variant{
			about: `In a container, any other FILE is a path on the host.`,
			examples: `# Write to standard output, for kubectl exec
{tarn} report -`,
		},
		plugin: variant{examples: `{tarn} report worker-1.tar.gz --node worker-1`},
	},
	"version": {plugin: variant{summary: "Print the versions of the plugin and of the cluster's Tarn", examples: `{tarn} version`}},
}
