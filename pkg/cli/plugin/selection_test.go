package plugin

import (
	"strings"
	"testing"
)

func TestCommandLinesAreTranslated(t *testing.T) {
	w := newWorld(t)
	for line, want := range map[string]string{
		"status -n tarn -ojson":                "status --output=json",
		"volumes --node c":                     "volumes --node=c --namespace=shop",
		"--context lab volumes":                "volumes --namespace=default",
		"volumes -A":                           "volumes",
		"volumes --pv-yaml":                    "volumes --pv-yaml=true",
		"rollback pvc/data s":                  "rollback tank/pv-data s",
		"rollback pv/pv-data s":                "rollback tank/pv-data s",
		"snapshots tank/other":                 "snapshots tank/other",
		"backup restore data --detach":         "backup restore --detach shop/data",
		"clone data s":                         "clone --as=shop/data-restored tank/pv-data s",
		"protect -n shop data":                 "protect tank/pv-data",
		"protect -A --rebind=false":            "protect --rebind=false --all",
		"protect -n blog --all":                "protect --all=true --namespace=blog --all=false",
		"backup verify":                        "backup verify",
		"backup forget -n blog data":           "backup forget --namespace=blog blog/data",
		"backup restore data --apply --cancel": "backup restore --cancel=true --detach shop/data",
		"files list data -- --config=a":        "files list -- shop/data --config=a",
		"files list data --snapshot s":         "files list --snapshot=s tank/pv-data",
		"recover --from-cluster old":           "recover --cluster=old",
	} {
		w.expect(line, 0, "ran router-a: "+want+"\n")
	}
	w.expect("clone data s --as copy --kube-as ann", 0, "kubectl --as=ann --context=prod exec", "clone --as=copy")
	w.expect("status --as ann --cluster b", 0, "kubectl --as=ann --cluster=b --context=prod exec", ": status --output=json\n")
}

func TestUnclearCommandLinesRunNothing(t *testing.T) {
	w := newWorld(t)
	const lookalike = "pvc-11111111-2222-3333-4444-555555555555"
	w.addClaim(lookalike, "zfs")
	w.addClaim("foreign", "ceph")
	w.add("persistentvolumeclaims/shop/thief", "spec: {volumeName: pv-data}")
	for want, lines := range map[string][]string{
		"nothing is selected":  {"protect --backup none", "protect --all", "backup run", "backup forget --expired", "backup restore", "trash empty"},
		"whole namespace":      {"trash empty -n shop", "recover -n shop"},
		"cannot combine":       {"protect data -A", "protect -n shop -A", "backup restore data --apply --json", "backup restore data --path a --to b --dry-run", "check --node a --controller b"},
		"is empty":             {"status --context=", "protect --namespace="},
		"ambiguous":            {"recover --cluster lab", "--as ann clone data s"},
		"does not exist":       {"status --context typo", "rollback gone s", "protect data shop/gone"},
		"can also be a claim":  {"rollback " + lookalike + " s", "rollback shop/" + lookalike + " s", "files get " + lookalike + " /"},
		"not in namespace":     {"rollback -n blog shop/data s", "trash empty -n blog " + lookalike, "rollback -n blog pv/pv-data s"},
		"another driver":       {"rollback foreign s", "protect data foreign"},
		"ID of another volume": {"trash empty -n tank pvc/" + lookalike},
		"whole installation":   {"machines remove a -n staging", "backup init -n staging"},
		"not bound":            {"rollback thief s"},
		"--path and --to":      {"backup restore data --to /etc"},
		"unknown command":      {"pool drain tank --force", "serve"},
		"the usage is":         {"rollback data", "status now"},
	} {
		for _, line := range lines {
			w.expect(line, 1, want, "!ran ")
		}
	}
	w.zone = "Europe/Nowhere"
	w.expect("backup restore data --at 2030-01-31", 1, "is unknown", "!ran ")
}

func TestCompletionAndHelp(t *testing.T) {
	w := newWorld(t)
	for line, want := range map[string]string{"backup res": "restore", "describe -n shop d": "data\n", "clone shop/": "shop/data\n", "top -n s": "shop\n"} {
		if out := must(w.command("kubectl_complete-tarn", line).Output()); !strings.HasPrefix(string(out), want) {
			t.Errorf("%s: %s", line, out)
		}
	}
	w.expect("backup restore --help", 0, "kubectl tarn backup restore", "--apply", "!config view")
	w.Forbidden = "get"
	w.expect("version", 0, "kubectl-tarn v", "cannot read the cluster's version")
}
