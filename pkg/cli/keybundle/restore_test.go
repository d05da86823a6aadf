package keybundle

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

func TestReinstalledHostGetsItsFiles(t *testing.T) {
	old, fresh := newHost(t).withKeys("1"), newHost(t)
	fresh.write("far/RCLONE_CONFIG", old.read("far/RCLONE_CONFIG")) // from an interrupted restore
	for round := range 2 {
		if check(t, fresh.restore(old.save())); strings.Contains(fresh.output, "restored") != (round == 0) {
			t.Errorf("round %d: %s", round, fresh.output)
		}
		for _, name := range append([]string{"kms.keys"}, plainFiles...) {
			info, err := os.Stat(filepath.Join(fresh.StateDir, name))
			if check(t, err); fresh.read(name) != old.read(name) || info.Mode() != 0o600 {
				t.Errorf("%s has mode %v and %q", name, info.Mode(), fresh.read(name))
			}
		}
	}
}

func TestReinstalledHalfOfAPairGetsItsKey(t *testing.T) {
	const key = "\n\x00\xff binary\r\n"
	old, fresh := newHost(t).withKeys("1"), newHost(t)
	old.HostName, old.Hosts = "a", config.Hosts{{Name: "a", Failover: config.Failover{SharedDisks: true}}}
	old.write(pairKey, key)
	b := old.save()
	if check(t, fresh.restore(b)); fresh.read(pairKey) != "" {
		t.Error("a host without failover has the key")
	}
	mentions(t, fresh.output, "skipped the pair's key")

	fresh.HostName, fresh.Hosts = old.HostName, old.Hosts
	for range 2 {
		check(t, fresh.restore(b))
		info, err := os.Stat(filepath.Join(fresh.StateDir, pairKey))
		if check(t, err); fresh.read(pairKey) != key || info.Mode() != 0o600 {
			t.Errorf("the key has mode %v and %q", info.Mode(), fresh.read(pairKey))
		}
	}
	fresh.write(pairKey, "in use")
	if mentions(t, fresh.restore(b), "authkey differs"); fresh.read(pairKey) != "in use" {
		t.Error("another key was replaced")
	}
}

func TestHostKeepsOtherKeys(t *testing.T) {
	old, host := newHost(t).withKeys("1"), newHost(t).withKeys("2")
	check(t, os.Remove(host.StateDir+"/far/RCLONE_CONFIG"))
	own, before := host.kmsKey(), map[string]string{}
	for _, name := range plainFiles {
		before[name] = host.read(name)
	}
	mentions(t, host.restore(old.save()), "has another master key", "near.env differs", "far differs")
	mentions(t, host.read("kms.keys"), own, old.kmsKey())
	for name, text := range before {
		if host.read(name) != text {
			t.Errorf("%s has changed", name)
		}
	}
}

func TestDamagedKMSKeysAreNotMerged(t *testing.T) {
	damaged, sound := newHost(t).withKeys("1"), newHost(t).withKeys("1")
	damaged.write("kms.keys", "1-00 00")
	mentions(t, damaged.save().Missing, "line 1")
	mentions(t, sound.restore(damaged.save()), "line 1")
	mentions(t, damaged.restore(sound.save()), "line 1")
}

func TestControllerCreatesSecrets(t *testing.T) {
	old, pod := newHost(t).withKeys("1"), newHost(t).inCluster()
	b := old.save()
	mentions(t, pod.open().Restore(t.Context(), b, Options{}), "--secret kms=NAME", "--secret backup/far=NAME")
	check(t, pod.restore(b))
	check(t, pod.restore(b))
	mentions(t, pod.output, "kept the Secret kms, which no controller has read", "master is up to date")
	mentions(t, string(pod.secret("kms")["kms.keys"]), old.kmsKey())
	mentions(t, string(pod.secret("near")["RESTIC_PASSWORD"]), "near1")
	if again := pod.save(); again.MasterKey != b.MasterKey || pod.read("master.key")+pod.read("kms.keys") != "" {
		t.Errorf("the keys are in the wrong place: %+v", again)
	}
}

func TestControllerKeepsOtherSecrets(t *testing.T) {
	old, pod := newHost(t).withKeys("1"), newHost(t).withKeys("2").inCluster()
	check(t, pod.restore(pod.save()))
	for range 2 {
		err := pod.restore(old.save())
		if err == nil {
			t.Fatal(pod.output)
		}
		mentions(t, err, "the Secret far differs", "set kmsProvider.secret")
		mentions(t, pod.output, "warning: kept another master key")
		merged := regexp.MustCompile(`kms-\w{8}`).FindString(err.Error())
		mentions(t, string(pod.secret(merged)["kms.keys"]), old.kmsKey(), pod.kmsKey())
	}
	pod.Hosts = config.Hosts{{Name: "a", InCluster: true}, {Name: "b"}} // other hosts can have the saved key
	mentions(t, pod.restore(old.save()), "has another master key")
}

func TestContainerReadsTheFilesOfItsHost(t *testing.T) {
	host, pod := newHost(t).withKeys("1"), newHost(t).inCluster()
	check(t, os.CopyFS(pod.HostRoot+pod.StateDir, os.DirFS(host.StateDir)))
	if h := pod.save().Hosts[""]; len(h.Targets) != 2 || h.KMSKeys == nil {
		t.Errorf("%+v", h)
	}
}

func TestRestoreNamesTheSavedInstallation(t *testing.T) {
	old := newHost(t).withKeys("1")
	old.Backup.Targets[0].Installation = "production"
	for installation, want := range map[string]bool{"": true, "staging": true, "production": false} {
		s := newHost(t)
		s.Backup.Targets[0].Installation = installation
		check(t, s.restore(old.save()))
		if strings.Contains(s.output, "near has `installation: production`") != want || strings.Contains(s.output, "far has") {
			t.Errorf("%q: %s", installation, s.output)
		}
	}
}

func TestWrongPlacesAreRefused(t *testing.T) {
	b, s := newHost(t).withKeys("1").save(), newHost(t)
	s.Backup.Targets = nil
	mentions(t, s.restore(b), "near is not configured: add it with the repository /backups")
	s.HostRoot = t.TempDir()
	mentions(t, s.restore(b), "no lasting place")
	s.Mode = config.Node
	_, err := Open(s.Config, t.Log)
	mentions(t, err, "a node has no keys")
}

func TestTheRepositoryIDReturnsWithTheKeys(t *testing.T) {
	old, host, pod := newHost(t).withKeys("1"), newHost(t), newHost(t).inCluster()
	for i, target := range old.Backup.Targets {
		check(t, secrets.Seen{StateDir: old.StateDir, Target: target.Name, Address: target.Repository}.Store(strings.Repeat(strconv.Itoa(i), 64), ""))
	}
	check(t, secrets.Seen{StateDir: host.StateDir, Target: "near", Address: "/backups"}.Store(strings.Repeat("e", 64), "")) // the daemon has read a wrong one
	pod.secrets.Store("near", entries{})                                                                                    // the user has created it
	for range 2 {
		check(t, host.restore(old.save()))
		check(t, pod.restore(old.save()))
	}
	for i, target := range host.Backup.Targets {
		want := strings.Repeat(strconv.Itoa(i), 64)
		restored, err := secrets.Open(target.Secrets).RestoredID()
		check(t, err)
		mentions(t, restored, want)
		mentions(t, host.save().Hosts[""].Targets[i].RepositoryID, want)
		mentions(t, string(pod.secret(target.Name + "-repository")[secrets.IDEntry]), want)
	}
	old.Backup.Targets[0].Repository = "/elsewhere"
	if id := old.save().Hosts[""].Targets[0].RepositoryID; id != "" {
		t.Errorf("a new address has the ID %s of the former one", id)
	}
}

func TestTheRepositoryIDReturnsBesideOtherSecrets(t *testing.T) {
	old, host := newHost(t).withKeys("1"), newHost(t).withKeys("2")
	seen := secrets.Seen{StateDir: old.StateDir, Target: "near", Address: "/backups"}
	check(t, seen.Store(strings.Repeat("a", 64), ""))
	mentions(t, host.restore(old.save()), "near.env differs")
	mentions(t, host.read("near.env.repository.id"), "aaaa")

	check(t, seen.Store(strings.Repeat("b", 64), ""))
	mentions(t, host.restore(old.save()), "near.env differs")
	mentions(t, host.output, "names another repository for the backup target near")
}

// 0.6.0 also saved the CA of its shared certificates, which has no use now.
func TestKeysThatWereSavedWithASharedCAStillOpen(t *testing.T) {
	master := strings.Repeat("1", 64)
	b, err := parse(fmt.Appendf(nil, `{"format":%q,"masterKey":%q,"hosts":{"":{"sharedCA":"Y2E="}}}`, format, master))
	check(t, err)
	host := newHost(t)
	check(t, host.restore(b))
	mentions(t, host.read("master.key"), master)
}
