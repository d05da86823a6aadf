package help

const passwordWarning = `Nobody can restore a backup without the repository's password, so keep a copy
outside the storage host and the cluster.`

// backupTopics describes the commands for backups, and for the files in backups and snapshots.
var backupTopics = map[string]topic{
	"backup": {
		summary: "Back up volumes with restic, and restore them",
		about: `Manage the backups of the volumes whose class has the parameter backup. The exit status
is 1 if any volume fails.`,
		examples: `{tarn} backup init
{tarn} backup restore shop/data --as data-restored`,
		tarn: variant{about: `Run these commands on the storage host, or in a router for all its hosts.`},
	},
	"backup password": {
		summary: "Print a random password for a new repository",
		about: `Print a random password that needs no quotes in a file, a Secret or a shell. The
command needs no configuration and stores nothing. Set the password as RESTIC_PASSWORD
in the secrets of a new target.`,
		warning:  passwordWarning,
		examples: `{tarn} backup password`,
	},
	"backup init": {
		summary:  "Create the repository of a backup target",
		about:    `Create the restic repository of a target. An existing repository stays unchanged.`,
		warning:  passwordWarning,
		examples: `{tarn} backup init`,
	},
	"backup run": {
		summary: "Back up volumes now",
		about: `Back up the selected volumes, or all that have a target, and apply their retention.
The daemon also does this on its own.`,
		examples: `{tarn} backup run --namespace shop`,
		plugin:   variant{about: needsSelection},
	},
	"backup list": {
		summary: "List the backups",
		about: `List the backups, oldest first. The list includes deleted volumes and other hosts.
If the target names its installation, it omits the backups of others. With -o wide, it
also shows how much each backup has read and uploaded.`,
		examples: `{tarn} backup list shop/data`,
		plugin:   variant{about: listsNamespace},
	},
	"backup restore": {
		summary: "Make new volumes from backups, or replace the data of claims",
		about: `Make a new volume from the backup of each selected claim, and print its
PersistentVolume and claim. A restore never overwrites a volume. Repeat the command
after an interruption. "{tarn} volumes --pv-yaml" prints the volumes again.

With --replace, the claim itself gets the data. The command restores beside the present
volume, waits until you have stopped its workload, and then exchanges the two. The
former data goes to the trash for at least seven days, and --undo brings it back.`,
		warning: `After --replace, the claim lacks all writes since the backup. They are lost once the
former data has left the trash.`,
		examples: `{tarn} backup restore shop/data --at 2d --as data-restored --storage-class tarn-nfs
{tarn} backup restore shop/data --at 2d --replace`,
		tarn: variant{
			about: `A restore ends with its command. With --detach, it continues in the daemon instead: the
same command shows its progress again, and --cancel ends it.`,
			examples: `{tarn} backup restore --all --storage-class nfs=tarn-nfs,iscsi=tarn-ext4 --pv-only
{tarn} backup restore shop/data --path reports/may.pdf --to /var/tmp/restored`,
		},
		plugin: variant{
			about: createsClaim + `

The restore of a volume continues on the storage host after Ctrl-C. The same command
shows its progress again, and --cancel ends it. Afterwards, the command names each
selected claim that has no backup, and grows each restored volume to its claim's size.

` + needsSelection,
			examples: `{tarn} backup restore shop/data --as trial --apply
{tarn} backup restore -A --storage-class nfs=tarn-nfs,iscsi=tarn-ext4 --pv-only --apply
{tarn} backup restore shop/data --path reports/may.pdf --to restored`,
		},
	},
	"backup discard": {
		summary: "Remove a trial copy that a restore has made",
		about: `Remove a copy from "backup restore --as", after showing what was written to it and
asking for confirmation. No node may have the copy, and its original must still exist.

A copy with writes goes to the trash for at least seven days, and keeps its backups. So
does a copy whose backup has expired. Any other copy is destroyed with its own backups.`,
		warning:  `The writes to a copy are lost once it has left the trash, unless its backups have them.`,
		examples: "{tarn} backup discard shop/trial --dry-run\n{tarn} backup discard shop/trial",
		tarn: variant{about: `The command removes only the volume. "kubectl tarn backup discard" also deletes its claim
and its PersistentVolume. ` + needsDaemon},
		plugin: variant{about: `The command then deletes the claim and its PersistentVolume. Repeat it after an
interruption, also if the claim is already gone.`},
	},
	"backup verify": {
		summary: "Read a repository, and find damaged backups",
		about: `Read and check a whole repository, and list the backups of the selected volumes.
A damaged backup no longer counts, so the daemon reads its volume again.`,
		examples: `{tarn} backup verify --subset 10%`,
	},
	"backup forget": {
		summary: "Remove backups and free their space",
		about: `Remove the backups that meet all given conditions, after asking for confirmation.
Only this command removes the backups of a deleted volume. Those of another
installation stay, unless you pass --installation or their UUID.`,
		warning: `A removed backup cannot be restored. Without --before, --expired or --damaged,
the command removes all backups of the selected volumes.`,
		examples: `{tarn} backup forget shop/data --before 90d --dry-run
{tarn} backup forget shop/data`,
		tarn:   variant{examples: `{tarn} backup forget --expired --yes`},
		plugin: variant{about: needsSelection + ` -A also needs --expired or --damaged.`, examples: `{tarn} backup forget -A --expired`},
	},
	"files": {
		summary: "List or fetch the files of a snapshot or a backup",
		about: `Read the files of an NFS volume from its last backup, from an earlier one with --at,
or from a snapshot with --snapshot. Paths start at the volume's root, and symbolic links
are never followed.`,
		examples: `{tarn} files list shop/data reports
{tarn} files get shop/data reports/may.pdf > may.tar`,
	},
	"files list": {
		summary: "List or search the files of a snapshot or a backup",
		about: `List a directory of an NFS volume, by default its root in the last backup. A backup can
also be read after its claim was deleted.`,
		examples: `{tarn} files list shop/data reports --snapshot before-upgrade
{tarn} files list shop/data --at 2d --name '*.pdf'`,
	},
	"files get": {
		summary: "Fetch files from a snapshot or a backup",
		about: `Write files and directories of an NFS volume to standard output, as one tar archive.
It has no special files, setuid bits or extended attributes. After a failure, the
archive has no end marker.`,
		examples: `{tarn} files get shop/data reports --at 2d > reports.tar`,
		tarn:     variant{about: `"kubectl tarn files get" unpacks the archive into a folder.`},
		plugin: variant{
			about: `With --to, the command unpacks the archive on this computer, and overwrites no file.
Choose a new directory, because the volume's users control the names.`,
			examples: `{tarn} files get shop/data reports/may.pdf --to restored`,
		},
	},
}
