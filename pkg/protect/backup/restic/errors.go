package restic

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// These are restic's exit codes.
const (
	exitIncomplete    = 3
	exitNoRepository  = 10
	exitLocked        = 11
	exitWrongPassword = 12
)

const (
	checkTarget   = "check that the target is reachable and has free space"
	allowDeletion = "allow deletion on the target, or set appendOnly and maintain the repository from another machine"
	verifyTarget  = "run `tarn backup verify`"
	maxCauseRunes = 240
)

// remedies maps restic's complaints to advice. The first match applies.
var remedies = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`(?i)no space left|quota|insufficient storage`), "free some space there"},
	{regexp.MustCompile(`x509:`), "check the server's certificate, or add its CA to the target's secrets as ca.crt"},
	{regexp.MustCompile(`^Remove\(.*(?i:forbidden|denied)`), allowDeletion},
	{regexp.MustCompile(`(?i)unauthorized|forbidden|access denied|access key|signature|credentials`), "check the target's credentials and their rights"},
	{regexp.MustCompile(`<lock/.*invalid data|invalid lock file`), "run `restic unlock --remove-all` while nothing uses the repository"},
	{regexp.MustCompile(corruption + `|Unknown blob|Load\(<data/.*(not exist|no such file|too short|out of bounds|range)`), verifyTarget},
	{regexp.MustCompile(`snapshot.*(not exist|no such file)`), "choose another backup"},
	{regexp.MustCompile(`file name too long`), "shorten that path to less than 4,000 bytes"},
	{regexp.MustCompile(`xattr.*argument list too long`), "shorten that file's list of extended attributes"},
	{regexp.MustCompile(`dial tcp|parsing repository|unable to open (repository|config)`), "check the target's address and the network"},
}

// failure translates the error of a process that Tarn has not stopped.
func (o *output) failure(err error) error {
	verb, cause := o.args[0], cmp.Or(o.files.first, o.fatal, o.lastLine)
	switch code := run.ExitCode(err); {
	case code == exitNoRepository:
		return fmt.Errorf("%w: check the target's address, and run `tarn backup init` only if the target never had backups", ErrNoRepository)
	case code == exitWrongPassword:
		return fmt.Errorf("%w: correct RESTIC_PASSWORD in the target's secrets", ErrWrongPassword)
	case code == exitLocked:
		return fmt.Errorf("%w by %s: retry later, because a lock expires at most 30 minutes after its process", ErrLocked, o.clean(cmp.Or(o.lockOwner, "another process")))
	case code == exitIncomplete && verb == "backup":
		return o.unreadable(cause)
	case verb == "init" && (strings.Contains(cause, "config file already exists") || strings.Contains(cause, "already initialized")):
		return ErrExists
	case strings.Contains(cause, "flag --read-data-subset"):
		return fault.New(fault.Invalid, "--subset is invalid: pass a share or a size, such as 10%%, 1/12 or 5G")
	case code < 0 || cause == "":
		return fmt.Errorf("restic %s ended early (%v): check the host's memory and kernel log", verb, errors.Unwrap(err))
	}
	return o.explain(fmt.Errorf("restic %s failed", verb), cmp.Or(o.failedRequest, cause), "correct the cause and retry")
}

var errUnreadable = errors.New("restic cannot read all files")

func (o *output) unreadable(cause string) error {
	return o.explain(errUnreadable, cause, "check the pool with `zpool status -v`")
}

// explain adds restic's complaint to err, and the given advice unless remedies has a better one.
func (o *output) explain(err error, cause, advice string) error {
	if cause == "" {
		return fmt.Errorf("%w: %s", err, advice)
	}
	for _, remedy := range remedies {
		if remedy.pattern.MatchString(cause) {
			advice = remedy.advice
			break
		}
	}
	if advice == verifyTarget {
		return fmt.Errorf("%w (%s): %w", err, o.clean(cause), ErrDamaged)
	}
	return fmt.Errorf("%w (%s): %s", err, o.clean(cause), advice)
}

// clean makes restic's text fit for an error. Longer secrets go first, because one can contain another.
func (o *output) clean(text string) string {
	var pairs []string
	if o.mountPoint != "" {
		pairs = []string{o.mountPoint + "/", "/", o.mountPoint, "/"}
	}
	for _, secret := range slices.SortedFunc(slices.Values(o.secrets), func(a, b string) int { return len(b) - len(a) }) {
		if secret = strings.TrimSpace(secret); secret != "" {
			pairs = append(pairs, secret, "[masked]", url.QueryEscape(secret), "[masked]")
		}
	}
	return shorten(queryPattern.ReplaceAllString(strings.NewReplacer(pairs...).Replace(text), "$1"))
}

// shorten returns one printable line. It keeps both ends, which name the operation and the cause.
func shorten(text string) string {
	line := []rune(strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " "))
	if len(line) > maxCauseRunes {
		return string(line[:maxCauseRunes/2]) + "..." + string(line[len(line)-maxCauseRunes/2:])
	}
	return string(line)
}

var (
	// queryPattern matches the query of a URL, which can hold the reordered parts of an Azure token.
	queryPattern    = regexp.MustCompile(`(https?://[^\s"?]*)\?[^\s"]*`)
	passwordPattern = regexp.MustCompile(`^(?:.*?//)?[^:/]*:(.+)@`)
)

// isSecret excludes settings such as GOGC=20, whose masking would garble addresses.
func isSecret(name, value string) bool {
	return strings.Contains(name, "PASS") || len(value) >= 4 && !strings.HasSuffix(name, "_REGION")
}

// passwordsIn returns the spellings of the password in an address, which need not be a valid URL.
func passwordsIn(address string) []string {
	m := passwordPattern.FindStringSubmatch(strings.TrimPrefix(address, "sftp:"))
	if m == nil {
		return nil
	}
	spellings := m[1:]
	if plain, err := url.PathUnescape(m[1]); err == nil {
		spellings = append(spellings, plain)
	}
	if end := strings.IndexAny(m[1], "/?#"); end > 0 { // restic reports this part as an invalid port
		spellings = append(spellings, m[1][:end])
	}
	return spellings
}
