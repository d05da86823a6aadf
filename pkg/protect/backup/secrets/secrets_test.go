package secrets

import (
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/test/fake/fakeca"
)

const password = "RESTIC_PASSWORD"

type files = map[string]string

func must(t rapid.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func write(t rapid.TB, dir string, content files) string {
	for name, text := range content {
		must(t, os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

func TestEveryWayToSaveAFileGivesTheSameValues(t *testing.T) {
	dir := t.TempDir()
	source := Open(dir + "/env")
	rapid.Check(t, func(t *rapid.T) {
		oneOf := func(list ...string) string { return rapid.SampledFrom(list).Draw(t, "form") }
		want, text, end := map[string]string{}, "", oneOf("\n", "\r\n", "\r")
		for _, name := range []string{password, "AWS_ACCESS_KEY_ID", "https_proxy"} {
			form, pattern, _ := strings.Cut(oneOf(`%s|\w[\w+/=#ä]*`, `'%s'|[ -&(-~ä]+`, `"%s" # it's new|[\w '#=]+`), "|")
			want[name] = rapid.StringMatching(pattern).Draw(t, name)
			text += oneOf("", end, "# a=b"+end) + oneOf("", "\t", "export ") + name + oneOf("=", " = ") + fmt.Sprintf(form, want[name]) + oneOf("", " ") + end
		}
		text += oneOf("", "RESTIC_REPOSITORY=/other")
		wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
		must(t, err)
		write(t, dir, files{"env": oneOf(text, "\ufeff"+text, string(wide))})
		if got, err := source.Read(); err != nil || !maps.Equal(got.Env, want) {
			t.Fatalf("%q: got %q, %v", text, got.Env, err)
		}
	})
}

func TestMistakesAreRefusedWithoutTheirValues(t *testing.T) {
	refused := func(path, text, want string) {
		t.Helper()
		_, err := Open(path).Read()
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") || strings.Contains(got, "/proc/") {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
	for want, texts := range map[string][]string{
		"line 2 is not":    {"\r\nhunter2", "\nA: hunter2", "\n[hunter2]"},
		"single quotes":    {"A=hunter2$x", `A="hunter2$x"`, "A='hunter2", "A=hunter2 # new", "A= #hunter2", "A=“hunter2”", `A=hunter2\`},
		"type it again":    {"A=hunter2\u200b", "A='hunter2\u00a0b'"},
		"a second value":   {"hunter2=a\nhunter2=b"},
		"missing or empty": {"", "hunter2==", password + "=''"},
		"not UTF-8":        {"A=hunter2\xe4", "A\x00=\x00hunter2"},
		"larger than":      {strings.Repeat("hunter2", maxFileBytes/6)},
	} {
		for _, text := range texts {
			refused(write(t, t.TempDir(), files{"env": text})+"/env", text, want)
		}
	}
	for want, content := range map[string]files{"missing or empty": nil, "in quotes": {password: "'hunter2'"}, "no certificate": {CAFile: "hunter2"}} {
		refused(write(t, t.TempDir(), content), "a directory", want)
	}
	pipe := t.TempDir() + "/pipe"
	refused(pipe, "nothing", "does not exist")
	must(t, syscall.Mkfifo(pipe, 0o600))
	refused(pipe, "a pipe", "not a regular file")
}

// The Secret is only below the former root directory, as after a chroot.
func TestAMountedSecretFollowsItsUpdates(t *testing.T) {
	const google = "GOOGLE_APPLICATION_CREDENTIALS"
	container := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: fakeca.New(t).Certificate().Raw})
	root, err := os.Open(container)
	source, dir := &Source{path: "/offsite", root: root}, container+"/offsite/"
	must(t, err, os.Mkdir(dir, 0o700))
	for _, name := range []string{password, google, CAFile} {
		must(t, os.Symlink("..data/"+name, dir+name))
	}
	for _, version := range []string{"first", "second"} {
		write(t, dir+".."+version, files{password: version + " $#\r\n", google: "{" + version + "}", CAFile: string(ca)})
		must(t, os.Symlink(".."+version, dir+"..new"), os.Rename(dir+"..new", dir+"..data"))
		v, err := source.Read()
		if err != nil || len(v.Env) != 2 || v.Env[password] != version+" $#" || string(v.CA) != string(ca) {
			t.Fatalf("got %q, %v", v.Env, err)
		}
		if out, err := exec.Command("cat", v.Env[google]).Output(); string(out) != "{"+version+"}" {
			t.Errorf("a child reads %q, %v", out, err)
		}
	}
	source.path = write(t, t.TempDir(), files{password: "of the host"})
	if v, err := source.Read(); v.Env[password] != "of the host" {
		t.Errorf("got %q, %v", v.Env, err)
	}
}

func TestADirectoryCanProtectItsFiles(t *testing.T) {
	dir := write(t, t.TempDir(), files{password: "a"})
	for modes, want := range map[[2]os.FileMode]bool{{0o755, 0o644}: true, {0o700, 0o644}: false, {0o755, 0o640}: false} {
		must(t, os.Chmod(dir, modes[0]), os.Chmod(dir+"/"+password, modes[1]))
		if v, err := Open(dir).Read(); err != nil || v.IsExposed != want {
			t.Errorf("%v: exposed is %t, %v", modes, v.IsExposed, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("export A = 'b", "' # c\r\nD=\"e\"")
	f.Add("A=$", "")
	f.Fuzz(func(t *testing.T, before, after string) {
		text := before + "hunter2" + after
		v, err := parse(text)
		if strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("the error quotes the file: %v", err)
		}
		for name, value := range v.Env {
			if strings.ContainsAny(name, "= ") || strings.ContainsAny(value, "\r\n") || !strings.Contains(text, value) {
				t.Errorf("%q gives %q=%q", text, name, value)
			}
		}
	})
}
