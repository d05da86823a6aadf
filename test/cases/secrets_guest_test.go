//go:build guest

package cases

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// Only the credentials from the secret can log in.
func TestC22CredentialsAreEnforced(t *testing.T) {
	d := ownDaemon(t, "c22", "--chap", "secrets")
	for _, p := range []plugin{inV0(daemonConn{d}), inV1(daemonConn{d})} {
		v := newBlock(t, p, "c22-"+p.version)
		before := targetsLeft(t)
		v.secrets = map[string]string{keyUser: "u1"}
		_, err := p.ControllerPublishVolume(soon(t), v.publishRequest())
		wantCode(t, "half a pair", err, "both", codes.InvalidArgument)
		if after := targetsLeft(t); !slices.Equal(after, before) {
			t.Errorf("half a pair made %q", after)
		}
		right := map[string]string{keyUser: "u1", keyPassword: "sentinel-22-right"}
		v.secrets = right
		v.publish()
		if on, err := os.ReadFile(filepath.Join(targets, v.info["iqn"], "tpgt_1/attrib/authentication")); err != nil || strings.TrimSpace(string(on)) != "1" {
			t.Errorf("authentication is %q, %v", on, err)
		}
		v.stage()
		v.unstage()
		for what, pair := range map[string]map[string]string{"wrong": {keyUser: "u1", keyPassword: "sentinel-22-wrong"}, "none": nil} {
			v.secrets = pair
			err := v.tryStage()
			if err == nil {
				t.Errorf("%s: the login is let in", what)
				v.unstage()
			} else if strings.Contains(err.Error(), "sentinel") {
				t.Errorf("%s: the password is in %v", what, err)
			}
			if what == "wrong" {
				wantCode(t, what, err, "", codes.FailedPrecondition, codes.Unauthenticated, codes.PermissionDenied, codes.InvalidArgument)
			}
			wantLoggedOut(t, v.info["iqn"])
		}
		wantRefusedWithoutPassword(t, v)
		v.secrets = right
		v.stage()
		v.unstage()
		v.unpublish()
		v.remove()
	}
	if strings.Contains(d.Log(), "sentinel-22") {
		t.Error("a password is in the log")
	}
}

// wantRefusedWithoutPassword logs in by hand, as the node but with no password.
func wantRefusedWithoutPassword(t *testing.T, v *vol) {
	t.Helper()
	node := []string{"-m", "node", "-T", v.info["iqn"], "-p", v.info["portals"], "-I", "byhand"}
	realhost.Sh(t, "iscsiadm", "-m", "iface", "-I", "byhand", "-o", "new")
	realhost.Sh(t, "iscsiadm", "-m", "iface", "-I", "byhand", "-o", "update", "-n", "iface.transport_name", "-v", "tcp",
		"-n", "iface.initiatorname", "-v", v.info["initiator"])
	realhost.Sh(t, "iscsiadm", append(slices.Clone(node), "-o", "new")...)
	err := realhost.Run("iscsiadm", append(slices.Clone(node), "--login")...)
	var status *exec.ExitError
	if !errors.As(err, &status) || status.ExitCode() != 24 {
		t.Errorf("a login without a password: %v, want status 24", err)
	}
	realhost.Sh(t, "iscsiadm", append(slices.Clone(node), "-o", "delete")...)
	realhost.Sh(t, "iscsiadm", "-m", "iface", "-I", "byhand", "-o", "delete")
}

// No password is in a log, an error or a record, however a login ends.
func TestC58NoPasswordIsLogged(t *testing.T) {
	d := ownDaemon(t, "c58", "--chap", "secrets")
	v := newBlock(t, inV1(daemonConn{d}), "c58")
	good := map[string]string{keyUser: "u1", keyPassword: "sentinel-good", keyMutualUser: "u2", keyMutualPassword: "sentinel-mutual"}
	v.secrets = good
	v.publish()
	var texts []string
	for k, how := range []string{"good", "wrong", "missing", "cut off"} {
		v.p = []plugin{inV0(daemonConn{d}), inV1(daemonConn{d})}[k%2]
		v.secrets = good
		limit, restore := time.Minute, func() {}
		switch how {
		case "wrong":
			v.secrets = map[string]string{keyUser: "u1", keyPassword: "sentinel-wrong", keyMutualUser: "u2", keyMutualPassword: "sentinel-mutual"}
		case "missing":
			step(t, os.WriteFile(filepath.Join(host.Tools, "iscsiadm"), []byte("#!/nonexistent\n"), 0o755))
			restore = func() { step(t, os.Remove(filepath.Join(host.Tools, "iscsiadm"))) }
		case "cut off":
			_, restore = replaceTool(t, "iscsiadm", "sleep 600")
			limit = 4 * time.Second
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		_, err := v.p.NodeStageVolume(ctx, v.stageRequest())
		cancel()
		restore()
		if (err == nil) != (how == "good") {
			t.Errorf("%s: %v", how, err)
		}
		records, globErr := filepath.Glob(filepath.Join(d.Dir, "state/node/*"))
		step(t, globErr)
		if how == "good" && len(records) == 0 {
			t.Error("there is no stage record")
		}
		for _, file := range records {
			b, err := os.ReadFile(file)
			if err == nil {
				texts = append(texts, string(b))
			}
		}
		if err != nil {
			texts = append(texts, err.Error())
		}
		poll.Retry(t, "the call has ended", v.tryUnstage)
		wantLoggedOut(t, v.info["iqn"])
	}
	v.secrets = nil
	v.unpublish()
	v.remove()
	texts = append(texts, d.Log())
	for _, text := range texts {
		for _, password := range []string{"sentinel-good", "sentinel-mutual", "sentinel-wrong"} {
			if at := strings.Index(text, password); at >= 0 {
				t.Errorf("a password is in: %s", text[max(0, at-200):at+len(password)])
			}
		}
	}
	if !strings.Contains(d.Log(), "--login") || !strings.Contains(d.Log(), v.info["iqn"]) {
		t.Error("the log does not show the commands, so nothing was searched")
	}
}

// secretSearch looks for secrets wherever a daemon could leak them.
type secretSearch struct {
	words
	d *realdaemon.Daemon
	// kept is the directory of the only file that may store them.
	kept string
	// ran lists the files in which tools record their arguments.
	ran []string
}

func newHunt(t *testing.T, d *realdaemon.Daemon, kept string) *secretSearch {
	t.Helper()
	h := &secretSearch{d: d, kept: filepath.Join(d.Dir, "state", kept)}
	for _, tool := range []string{"iscsiadm", "zfs", "blkid", "mount", "umount"} {
		dir, _ := replaceTool(t, tool, `echo "$0 $*" >>"$dir/ran"; exec "$real" "$@"`)
		h.ran = append(h.ran, filepath.Join(dir, "ran"))
	}
	return h
}

// filesWithSecret returns the files that contain a secret. For a disk in use, it checks the number
// of configfs and open-iscsi files and omits them.
func (h *secretSearch) filesWithSecret(t *testing.T, inUse bool) []string {
	t.Helper()
	h.wantNoneIn(t, "a property", realhost.Sh(t, "zfs", "get", "-H", "-r", "-o", "name,property,value", "all", host.Pool.Name))
	files := h.files(t, h.d.Dir, "/etc", "/run", "/var/lib/iscsi", "/var/lib/nfs", "/var/log", targets)
	if !inUse {
		return files
	}
	for place, want := range map[string]int{targets: 2, nodeRecord: 1} {
		n := len(files)
		files = slices.DeleteFunc(files, func(file string) bool { return strings.HasPrefix(file, place+"/") })
		if n -= len(files); n != want {
			t.Errorf("secrets are in %d files of %s, want %d", n, place, want)
		}
	}
	return files
}

// wantNoneLeaked fails the test if the log or a tool's arguments contain a secret.
func (h *secretSearch) wantNoneLeaked(t *testing.T) {
	t.Helper()
	arguments := ""
	for _, file := range h.ran {
		if b, err := os.ReadFile(file); err == nil { // not every tool was needed
			arguments += string(b)
		}
	}
	for what, text := range map[string]string{"the log": h.d.Log(), "the arguments": arguments} {
		h.wantNoneIn(t, what, text)
		if !strings.Contains(text, "--login") {
			t.Errorf("%s do not show the logins, so nothing was searched", what)
		}
	}
}

// Secrets never appear in logs, responses, arguments, stage records or properties. CHAP
// credentials exist only while the disk is in use: in one file of the controller, in one of the
// node's runDir, in configfs and in open-iscsi's node record.
func TestSecretsAreOnlyWhereTheyBelong(t *testing.T) {
	d := ownDaemon(t, "secret", "--chap", "secrets")
	h := newHunt(t, d, "chap")
	h.words = words{sentinel}
	look := func(inUse bool) {
		t.Helper()
		if files := h.filesWithSecret(t, inUse); inUse {
			ofNode := filepath.Join(d.Dir, "run", "node-chap-io.github.tarn-csi")
			isOfNode := func(file string) bool { return filepath.Dir(file) == ofNode }
			wantKept(t, h.kept, slices.DeleteFunc(slices.Clone(files), isOfNode))
			wantKept(t, ofNode, slices.DeleteFunc(files, func(file string) bool { return !isOfNode(file) }))
		} else if len(files) > 0 {
			t.Errorf("secrets are left in %q", files)
		}
	}
	s := newSentinels(t, d.Endpoint())
	for _, p := range []plugin{inV0(s.conn), inV1(s.conn)} {
		secretLife{sentinels: s, plugin: p, name: "secret-" + p.version, dir: filepath.Join(d.Dir, p.version), look: look}.run(t.Context(), t)
	}
	s.malformed(soon(t), t)
	h.wantNoneIn(t, "an answer", strings.Join(s.answers, "\n"))
	h.wantNoneLeaked(t)
}

// Derived passwords appear only in configfs and open-iscsi's node record while a disk is in
// use. The key appears only in its file.
func TestDerivedPasswordsAreOnlyWhereTheyBelong(t *testing.T) {
	d := ownDaemon(t, "derived")
	h := newHunt(t, d, "")
	v := newBlock(t, inV1(daemonConn{d}), "derived")
	v.publish()
	wantRefusedWithoutPassword(t, v)
	for _, file := range []string{
		globOne(t, filepath.Join(targets, v.info["iqn"], "tpgt_1/acls/*/auth/password")),
		globOne(t, filepath.Join(targets, v.info["iqn"], "tpgt_1/acls/*/auth/password_mutual")),
		filepath.Join(h.kept, "master.key"),
	} {
		secret := strings.TrimSpace(string(must[[]byte](t, file)(os.ReadFile(file))))
		if len(secret) < 12 {
			t.Fatalf("%s holds %d bytes", file, len(secret))
		}
		h.words = append(h.words, secret)
	}
	v.stage()
	wantKept(t, h.kept, h.filesWithSecret(t, true))
	v.unstage()
	v.unpublish()
	v.remove()
	wantKept(t, h.kept, h.filesWithSecret(t, false))
	h.wantNoneLeaked(t)
}
