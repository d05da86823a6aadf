package secrets

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"
)

// asSecret returns the directory that a pod gets from `kubectl create secret generic --from-env-file`. That
// command removes only the space before a name and the line end (k8s.io/kubectl, pkg/cmd/util/env_file.go).
func asSecret(t rapid.TB, dir, text string) string {
	content := files{}
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
		if line = strings.TrimLeftFunc(line, unicode.IsSpace); line != "" && line[0] != '#' {
			name, value, _ := strings.Cut(line, "=")
			content[name] = value
		}
	}
	return write(t, dir, content)
}

// readers saves a password as typed, and returns the paths of the file and of its Secret.
func readers(t rapid.TB, dir, typed string) (file, secret string) {
	text := "# offsite\n" + password + "=" + typed + "\n"
	return write(t, dir, files{"env": text}) + "/env", asSecret(t, dir+"/secret", text)
}

// objection returns the password that Tarn reads, and the error or the doubt.
func objection(path string) (value, cause string) {
	v, err := Open(path).Read()
	if err != nil {
		return "", err.Error()
	}
	return v.Env[password], v.PasswordDoubt()
}

func readByShell(t *testing.T, shell, file string) string {
	cmd := exec.Command(shell, "-s", file)
	cmd.Stdin = strings.NewReader(`set -a; . "$1"; printenv ` + password)
	out, err := cmd.Output()
	must(t, err)
	return strings.TrimSuffix(string(out), "\n")
}

func TestAllReadersAgreeOnANewPassword(t *testing.T) {
	seen, letters := map[string]bool{}, map[rune]bool{}
	for range 40 {
		want := NewPassword()
		if seen[want] || !regexp.MustCompile(`^([a-z2-9]{5}-){5}[a-z2-9]{5}$`).MatchString(want) {
			t.Fatalf("%q is a repetition or has another form", want)
		}
		seen[want] = true
		for _, r := range want {
			letters[r] = true
		}
		file, secret := readers(t, t.TempDir(), want)
		for _, path := range []string{file, secret} {
			if got, cause := objection(path); got != want || cause != "" {
				t.Errorf("%s has %q, want %q: %s", path, got, want, cause)
			}
		}
		for _, shell := range []string{"sh", "bash"} {
			if got := readByShell(t, shell, file); got != want {
				t.Errorf("%s reads %q, want %q", shell, got, want)
			}
		}
	}
	if len(letters) != 32+len("-") {
		t.Errorf("the passwords have %d different characters", len(letters))
	}
}

// slips has lines that were meant to set the password hunter2, with the cause that a Secret gives.
var slips = map[string]string{
	"hunter2  # also in my notes":  "a comment",
	"hunter2 ; new":                "a comment",
	"hunter2 // new":               "a comment",
	" # hunter2":                   "a comment",
	"hunter2;":                     "a semicolon",
	"'hunter2';":                   "a semicolon",
	"'hunter2":                     "a quote",
	`"hunter2$x"`:                  "a quote",
	"`hunter2`":                    "a quote",
	`hunter2\n`:                    "a backslash",
	"“hunter2”":                    "typographic",
	"«hunter2»":                    "typographic",
	"hunter2–a":                    "typographic",
	"hunter2\u200b":                "invisible",
	"hunter2\ufe0f":                "invisible",
	"hunter2\u00a0a":               "invisible",
	"hunter2\u2009a":               "invisible",
	"hunter2\ta":                   "invisible",
	"hunter2e\u0301":               "accent",
	"RESTIC_PASSWORD=hunter2":      "its variable",
	"${hunter2}":                   "not expanded",
	"$(cat hunter2)":               "not expanded",
	"$SECRET":                      "not expanded",
	"$my_hunter2":                  "not expanded",
	"${hunter2}-production":        "not expanded",
	"{{ .Values.hunter2 }}":        "not expanded",
	"ENC[AES256_GCM,data:hunter2]": "not resolved",
	"op://vault/restic/hunter2":    "not resolved",
	"ref+vault://secret/hunter2":   "not resolved",
	"<hunter2>":                    "a placeholder",
	"PASSWORD":                     "a placeholder",
	"replace-with-a-long-password": "a placeholder",
}

func TestASlipIsNamedWithoutThePassword(t *testing.T) {
	for typed, want := range slips {
		file, secret := readers(t, t.TempDir(), typed)
		if _, cause := objection(file); cause == "" || strings.Contains(cause, "hunter2") {
			t.Errorf("%q in a file gives %q", typed, cause)
		}
		// An existing repository needs the password unchanged.
		if got, cause := objection(secret); got != strings.TrimSpace(typed) || !strings.Contains(cause, want) || strings.Contains(cause, "hunter2") {
			t.Errorf("%q in a Secret gives %q and %q, want %q", typed, got, cause, want)
		}
	}
}

func TestThePlaceholderOfTheManualIsDoubtful(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/backups.md")
	must(t, err)
	typed := regexp.MustCompile(`(?m)^` + password + `=(.*)`).FindSubmatch(page)[1]
	if file, _ := readers(t, t.TempDir(), string(typed)); !strings.Contains(second(objection(file)), "a placeholder") {
		t.Errorf("%q is accepted", typed)
	}
}

func second(_, b string) string { return b }

func TestOnlyAPasswordThatMayDifferIsDoubtful(t *testing.T) {
	dir := write(t, t.TempDir(), files{"plain": "a;#'b\n", "quoted": "“a”\n", "long": "a\nb\n"})
	for text, want := range map[string]string{
		password + "=four plain words":                     "",
		password + "=Grüße+€/=#1":                          "",
		password + `='a$b # \c;' # note`:                   "",
		password + "=a\nOTHER=<b>":                         "",
		"OTHER='a'\n" + password + "=a ; b":                "a comment",
		password + "='“a”'":                                "typographic",
		password + "='a '":                                 "a space",
		passwordCommandVariable + "=cat a":                 "",
		passwordCommandVariable + "=a\n" + password + "=a": "is ignored",
		passwordFileVariable + "=DIR/plain":                "",
		passwordFileVariable + "=DIR/quoted":               "typographic",
		passwordFileVariable + "=DIR/long":                 "several lines",
		passwordFileVariable + "=DIR/missing":              "no readable file",
	} {
		_, cause := objection(write(t, dir, files{"env": strings.Replace(text, "DIR", dir, 1)}) + "/env")
		if !strings.Contains(cause, want) || (cause == "") != (want == "") {
			t.Errorf("%q gives %q, want %q", text, cause, want)
		}
	}
	for _, typed := range []string{"a$b", "four plain words", "it's", "$uper", "a;b", "a#b\r"} {
		if _, secret := readers(t, t.TempDir(), typed); second(objection(secret)) != "" {
			t.Errorf("%q is doubtful in a Secret", typed)
		}
	}
}

func TestWithoutADoubtTheRepositoryGetsTheWrittenPassword(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.StringMatching(`[a-z][\w+/=@$ -]{0,8}[a-z]`).Draw(t, "password")
		typed := want
		for _, form := range rapid.SliceOfN(rapid.SampledFrom([]string{
			" *", "* ", "*\r", "'*'", `"*"`, "'*", `*"`, "`*`", "“*”", "‘*’", "„*“", "* # note", "*\t#", "*;", "*; ", "*\u200b", "\ufeff*", "*\u00a0", "\u2060*", `*\`,
		}), 0, 2).Draw(t, "slips") {
			typed = strings.Replace(form, "*", typed, 1)
		}
		file, secret := readers(t, dir, typed)
		for _, path := range []string{file, secret} {
			// The quotes of a file make their content deliberate.
			isDeliberate := path == file && quotedPattern.MatchString(strings.TrimSpace(typed))
			if got, cause := objection(path); cause == "" && got != want && !isDeliberate {
				t.Fatalf("%q in %s gives %q", typed, path, got)
			}
		}
	})
}

func FuzzPasswordDoubt(f *testing.F) {
	for typed := range slips {
		f.Add(typed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		cause := Values{Env: map[string]string{password: value + "hunter2" + value}}.PasswordDoubt()
		isHidden := func(r rune) bool { return r != ' ' && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Z) }
		if strings.Contains(cause, "hunter2") || cause == "" && strings.ContainsFunc(value, isHidden) {
			t.Errorf("%q gives %q", value, cause)
		}
	})
}
