package plugin

import "context"

// scope decides what a command selects when the user names no volume.
type scope int

const (
	// wholeCluster ignores the namespace, as kubectl does for nodes.
	wholeCluster scope = iota
	// currentNamespace defaults to the context's namespace. Only commands that change nothing have it.
	currentNamespace
	// givenNamespace needs -n or -A.
	givenNamespace
	// oneNamespace is like givenNamespace, but has no -A.
	oneNamespace
	// optionalNamespace accepts -n, but has no default.
	optionalNamespace
	// onlyAll needs -A, because Tarn's command cannot select a namespace.
	onlyAll
	// noNamespace refuses -n, which Tarn's command would ignore.
	noNamespace
)

// trait is a set of properties of a command.
type trait int

const (
	// live commands act on the volume that a claim is bound to now.
	live trait = 1 << iota
	// inspects marks the commands that may run in a guessed installation.
	inspects
	inTrash
	// offline commands run on the user's computer alone.
	offline
	// destroys marks the commands that remove data by the recorded name of a claim, which several hosts can have.
	destroys
)

// command describes one command of the plugin. Package help has its text.
type command struct {
	path string
	// operands is the synopsis. It also determines the number of arguments, and which of them are volumes.
	operands string
	// passed lists Tarn's flags, and own those that the plugin handles. Both use the keys of describeFlag.
	passed, own string
	scope       scope
	traits      trait
	// run is nil for a command that is only passed on.
	run func(*call, context.Context) error
}

func (c command) is(t trait) bool { return c.traits&t != 0 }

const (
	formats    = " output json"
	repository = " target host installation"
	fileSource = " snapshot at incomplete plaintext/files" + repository
)

var commands = []command{
	{path: "status", passed: formats, traits: inspects, run: (*call).status},
	{path: "describe", operands: "CLAIM", passed: "decision" + formats, traits: live | inspects, run: (*call).describe},
	{path: "ui", own: "port no-browser", run: (*call).serveUI},
	{path: "volumes", passed: "node/published problems sort/volumes pv-yaml storage-class/volumes" + formats, scope: currentNamespace, traits: inspects},
	{path: "top", passed: "count interval sort/top" + formats, scope: currentNamespace, traits: inspects},
	{path: "snapshots", operands: "[CLAIM]", passed: "sort/snapshots" + formats, scope: currentNamespace, traits: live | inspects},
	{path: "snapshots create", operands: "[CLAIM...]", passed: "name/snapshot keep/snapshot" + formats, scope: oneNamespace, traits: live},
	{path: "rollback", operands: "CLAIM SNAPSHOT", passed: "destroy-newer dry-run storage-class/blocked yes" + formats, traits: live},
	{path: "clone", operands: "CLAIM SNAPSHOT", passed: "as/clone full storage-class", own: "apply pv-only", traits: live, run: (*call).clone},
	{path: "protect", operands: "[CLAIM...]", passed: "all snapshots backup backups keep-deleted rebind local-access yes" + formats, scope: givenNamespace, traits: live},
	{path: "import", operands: "[CLAIM...]", passed: "host/import", own: "from-class storage-class/import dry-run leave-snapshots undo finish", scope: givenNamespace, run: (*call).importClaims},
	{path: "backup password", traits: offline, run: (*call).printPassword},
	{path: "backup init", passed: "target host accept" + formats},
	{path: "backup run", operands: "[CLAIM...]", passed: "target host" + formats, scope: givenNamespace, traits: live},
	{path: "backup list", operands: "[CLAIM...]", passed: repository + formats, scope: currentNamespace, traits: inspects},
	{path: "backup restore", operands: "[CLAIM...]", passed: "all as/restore at cancel dry-run from/restore incomplete plaintext/restore replace salvage storage-class to-kms to-pool undo/restore yes" + repository + formats,
		own: "apply detach path pv-only to", scope: givenNamespace, run: (*call).restore},
	{path: "backup discard", operands: "CLAIM", own: "dry-run yes", traits: destroys, run: (*call).discard},
	{path: "backup verify", operands: "[CLAIM...]", passed: "subset" + repository + formats, scope: optionalNamespace},
	{path: "backup forget", operands: "[CLAIM...]", passed: "before damaged dry-run expired yes" + repository + formats, scope: givenNamespace, traits: destroys},
	{path: "files list", operands: "CLAIM [PATH]", passed: "name recursive" + fileSource + formats, traits: inspects},
	{path: "files get", operands: "CLAIM PATH...", passed: fileSource, own: "to", run: (*call).getFiles},
	{path: "trash list", passed: formats, traits: inspects | inTrash},
	{path: "trash restore", operands: "CLAIM", passed: "storage-class", traits: inTrash},
	{path: "trash empty", operands: "[CLAIM...]", passed: "yes", scope: onlyAll, traits: inTrash | destroys},
	{path: "pool status", passed: formats, traits: inspects},
	{path: "directory", passed: "watch" + formats, traits: inspects},
	{path: "recover", operands: "[CLAIM...]", passed: "dry-run yes" + formats, own: "from-cluster", scope: noNamespace, run: (*call).recoverVolumes},
	{path: "choose", operands: "[CLAIM...]", own: "volume from/choose empty keep dry-run yes", scope: givenNamespace, run: (*call).choose},
	{path: "machines list", passed: formats, traits: inspects},
	{path: "machines invite", operands: "NAME", passed: "at/address role valid-for"},
	{path: "machines remove", operands: "NAME", passed: "force yes"},
	{path: "machines allow", operands: "NAME"},
	{path: "machines replace-ca", passed: "yes"},
	{path: "keys save", operands: "[FILE]", run: (*call).saveKeys},
	{path: "keys restore", operands: "[FILE]", passed: "from hold-ca secret", run: (*call).restoreKeys},
	{path: "check", passed: formats, own: "node", traits: inspects},
	{path: "report", operands: "[FILE]", passed: formats, own: "node", run: (*call).report},
}
