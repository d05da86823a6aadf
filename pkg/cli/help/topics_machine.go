package help

// machineTopics describes the commands for machines and keys.
var machineTopics = map[string]topic{
	"machines": {
		summary: "List, invite and remove hosts and nodes",
		about: `Manage the storage hosts, nodes and routers that have their own certificate. These
commands need the setting hosts.`,
		examples: `{tarn} machines list`,
		tarn:     variant{about: `Run them where the CA is: in a router's pod, or without Kubernetes on the first host.`},
	},
	"machines list": {
		summary: "List the machines and their states",
		about: `List each machine in each of its roles. A host is outdated if it has not taken the
current removals and settings. A note below the table gives the cause.`,
		examples: `{tarn} machines list`,
	},
	"machines invite": {
		summary: "Print a token with which one machine joins",
		about: `Print a token for "tarn join". It works once, and only at the machine's address.
It replaces any earlier token for that machine.

A storage host must be listed in hosts. Pods need no token.`,
		examples: `{tarn} machines invite storage-2
{tarn} machines invite worker-1 --role node --at 192.0.2.20`,
	},
	"machines remove": {
		summary: "Lock out a machine",
		about: `Revoke a machine's certificates and publications, and keep it from joining again.

The command fails if the machine keeps any access through shared secrets, or if a
host has not confirmed. Such a host gets the removal when it returns.`,
		warning:  `The machine's pods get I/O errors. No other node is affected.`,
		examples: `{tarn} machines remove worker-1`,
	},
	"machines allow": {
		summary: "Let a removed name join again",
		about:   `Let a removed name join again. Its old certificates stay revoked.`,
		warning: `A node's iSCSI key depends only on its name and the master key. Do not reuse
the name of a stolen node, unless you have rotated the master key.`,
		examples: `{tarn} machines allow worker-1`,
	},
	"machines replace-ca": {
		summary: "Create a new CA after the theft of a holder",
		about: `Create a new CA, and keep all removals. Pods get new certificates by themselves.
Each other machine needs a new token, and "tarn join --replace-ca".`,
		warning: `Until all machines have joined, no volume can be attached or follow its pool.
Mounted volumes keep working.`,
		examples: `{tarn} machines replace-ca`,
	},
	"keys": {plugin: variant{summary: "Save and restore all keys", examples: `{tarn} keys save tarn-keys.age`}},
	"keys save": {
		summary: "Save all keys that a recovery needs, encrypted",
		about: `Save the master key, the keys of Tarn's KMS provider, the secrets of the backup
targets and the CA as one encrypted file. The passphrase needs at least 12 characters.
The program age opens the file too. If a key is missing, the command names it, saves
the others, and exits with 1.`,
		tarn: variant{
			about: `The first line of standard input is the passphrase, and the file goes to standard
output. With the setting hosts, run the command on a holder of the CA, which reads the
keys of all hosts.`,
			examples: `{tarn} keys save < passphrase > tarn-keys.age`,
		},
		plugin: variant{
			about:    `FILE is a new file of this computer, by default standard output.` + "\n" + asksForPassphrase,
			examples: `{tarn} keys save tarn-keys.age`,
		},
	},
	"keys restore": {
		summary: "Restore missing keys from a saved file, or move the CA",
		about: `Restore the keys of "{tarn} keys save". The command is safe to repeat. It keeps
all present keys and all removals of machines, and replaces a CA only if no machine has
joined it by token. The exit status is 1 if a key could not be restored.`,
		tarn: variant{
			about: `Standard input has a line with the passphrase, and then the file: pipe
"cat passphrase tarn-keys.age" into the command. In a pod, the command creates Secrets.
On a host, it creates the files that the configuration names, and needs no daemon.`,
			examples: `{tarn} keys restore < <(cat passphrase tarn-keys.age)
{tarn} keys restore --hold-ca < <(cat passphrase tarn-keys.age)`,
		},
		plugin: variant{
			about:    `The command creates Secrets. FILE is a file of this computer.` + "\n" + asksForPassphrase,
			examples: `{tarn} keys restore tarn-keys.age`,
		},
	},
}

const asksForPassphrase = `The command prompts for the passphrase, or reads it from the first line of standard
input if that is not a terminal.`
