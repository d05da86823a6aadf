package help

// These sentences complete the help of several commands.
const (
	needsDaemon      = `The daemon must be running.`
	daemonIsOptional = `The command works with or without a running daemon.`
	readsPools       = `The command changes nothing and needs no daemon. It covers this storage host, or in a
router all storage hosts.`
	listsNamespace = `The command covers the current namespace, unless you pass -n or -A.`
	needsSelection = `Name the claims, or pass -n NAMESPACE or -A.`
	createsClaim   = `With --apply, the command creates the PersistentVolume and the claim instead of printing
them. It never changes an existing object. If your own manifests have the claim, add
--pv-only, and deploy them afterwards.`
	snapshotForms = `SNAPSHOT is a name from "{tarn} snapshots {VOLUME}"`
)

// volumeTopics describes the commands that change volumes.
var volumeTopics = map[string]topic{
	"protect": {
		summary: "Show or set the snapshots, backups and rebind of volumes",
		about: `Set the parameters snapshots, backup, backups, rebind, keepDeleted and
localAccess of existing volumes, and print the result. Without these flags, the
command only prints.`,
		warning: `A shorter schedule destroys the snapshots or backups that it no longer keeps.
The command lists them, and asks first.`,
		examples: `{tarn} protect shop/data --snapshots hourly=24,daily=7
{tarn} protect --namespace shop --backup offsite`,
		tarn:   variant{about: needsDaemon, examples: `{tarn} protect --all`},
		plugin: variant{about: needsSelection, examples: `{tarn} protect -A`},
	},
	"snapshots create": {
		summary: "Take a snapshot now, such as before an upgrade",
		about: `Take a snapshot of each selected volume, at one instant for the volumes of one pool.
The workloads can keep running. The snapshot has what a power loss would leave.`,
		examples: `{tarn} snapshots create shop/data --name before-upgrade
{tarn} snapshots create --namespace shop --keep 30d`,
		tarn: variant{about: needsDaemon},
	},
	"rollback": {
		summary:  "Return an unused volume to one of its snapshots",
		synonyms: []string{"restore"},
		about: `Return a volume that is published to no node to one of its snapshots. The volume keeps
its claim, its size and its reservation.
` + snapshotForms + `, or a snapshot's ID.

ZFS can return only to its newest snapshot. If a newer VolumeSnapshot, clone or hold
exists, the command refuses, and prints a claim that restores into a new volume.`,
		warning: `Every change since the snapshot is lost. The command shows the loss and asks
for confirmation.`,
		examples: `{tarn} rollback shop/data before-upgrade --dry-run
{tarn} rollback shop/data before-upgrade --destroy-newer`,
		tarn: variant{about: daemonIsOptional},
	},
	"clone": {
		summary: "Make a new volume from a snapshot, or from the trash",
		about: `Make a new volume from a snapshot, and print its PersistentVolume and claim. The snapshot
tarn-trash is the last state of a volume in the trash.
The source can stay in use. The new volume has its size and parameters, but no schedule
and no backups. Repeat the command after an interruption, or to print the manifests
again. ` + snapshotForms + `.`,
		examples: `{tarn} clone shop/data tarn-auto.2030-01-31T09:00:04Z --storage-class tarn-nfs`,
		tarn:     variant{about: needsDaemon},
		plugin:   variant{about: createsClaim, examples: `{tarn} clone shop/data tarn-auto.2030-01-31T09:00:04Z --as trial --apply`},
	},
	"import": {
		synonyms: []string{"adopt"},
		warning: `--finish removes the safety snapshot, and ends the time for --undo. Pause any
GitOps tool first, because it can delete a claim whose class has changed.`,
		plugin: variant{
			summary: "Take over claims from democratic-csi or zfs-localpv, without copying",
			examples: `{tarn} import -n shop --storage-class tarn-nfs --dry-run
{tarn} import shop/uploads --storage-class tarn-nfs
{tarn} import shop/uploads --finish`,
		},
		about: `Take over claims from democratic-csi or zfs-localpv. The command renames their datasets
and replaces the claims, so it copies no data. Stop their workloads first. After an
interruption, repeat the command. --dry-run prints the edits that your manifests need.

Name the claims, or pass -n NAMESPACE, -A or --from-class.`,
	},
	"choose": {
		warning: `With --empty, the claims start without their earlier data.`,
		plugin: variant{
			summary: "Answer claims that wait for you to choose their data",
			about: `Annotate pending claims with the data that they get. With -n or -A, the command only
selects the claims whose last event asks for a choice, and needs --yes. The command
describe --decision shows the volumes among which you can choose.`,
			examples: `{tarn} choose shop/data --volume 0123456789abcdef0123456789abcdef
{tarn} choose -A --from production --dry-run
{tarn} choose -n shop --empty --yes`,
		},
	},
	"recover": {
		summary:  "Give the volumes of a lost cluster to this one",
		synonyms: []string{"restore"},
		about: `List the volumes of other clusters, and ask whether those clusters are lost. Each
volume then loses its publications, gets a new ID, and goes to the claim with its
namespace and name. The class of that claim needs the parameter rebind.

The command never touches a volume that a PersistentVolume of this cluster names.`,
		warning: `Any pod of another cluster that still uses these volumes loses them.`,
		examples: `{tarn} recover --dry-run
{tarn} recover`,
		tarn: variant{about: `Run the command where the sidecars run. A router covers all its hosts.`},
	},
	"trash": {
		summary: "List, restore or destroy deleted volumes",
		about: `List, restore or destroy the volumes in the trash. Tarn keeps a deleted volume
there for seven days, or for as long as its parameter keepDeleted says.`,
		examples: `{tarn} trash list
{tarn} trash restore shop/data --storage-class tarn-nfs`,
		tarn: variant{about: `The commands work with or without a running daemon.`},
	},
	"trash list": {
		summary: "List the deleted volumes that can be restored",
		about: `List the deleted volumes of all namespaces, by pool and oldest first. A volume is "held"
if snapshots or clones need its space. The exit status is 1 if a pool cannot be read.`,
		examples: `{tarn} trash list`,
	},
	"trash restore": {
		summary: "Restore a deleted volume and print its PersistentVolume",
		about: `Restore a deleted volume with its former ID, and print its PersistentVolume as YAML.

Apply the output with kubectl, and then create the claim again. If you lose the
output, "{tarn} volumes --pv-yaml" prints it again.`,
		examples: `{tarn} trash restore shop/data --storage-class tarn-nfs`,
	},
	"trash empty": {
		summary: "Destroy deleted volumes before they expire",
		about: `Destroy the given deleted volumes, or all of them, after asking for confirmation.
Their scheduled and manual snapshots go with them. VolumeSnapshots and clones stay
usable, and the space of such a "held" volume is freed only after those are deleted.`,
		warning:  `A destroyed volume can no longer be restored from the trash.`,
		examples: `{tarn} trash empty shop/data`,
		tarn:     variant{examples: `{tarn} trash empty --yes`},
		plugin:   variant{about: `Name the claims, or pass -A.`, examples: `{tarn} trash empty -A`},
	},
}
