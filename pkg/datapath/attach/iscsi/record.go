package iscsi

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

// interfaceName returns the name of the open-iscsi interface record for an initiator. The
// result contains a hash of the initiator name, so each driver instance has its own record.
func interfaceName(initiator string) string {
	sum := sha256.Sum256([]byte(initiator))
	return interfacePrefix + hex.EncodeToString(sum[:6])
}

const interfacePrefix = "tarn-"

// ensureInterface creates an open-iscsi interface record. This record lets Tarn use its own
// initiator name without changing initiatorname.iscsi.
//
// open-iscsi has several possible database directories. ensureInterface does nothing if at
// least `copies` of these directories already contain the record.
func (a *Attacher) ensureInterface(ctx context.Context, initiator string, copies int) error {
	name := interfaceName(initiator)
	if a.interfaceCopies(name, initiator) >= copies {
		return nil
	}
	select {
	case a.interfaces <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-a.interfaces }()

	// Another call may have created the record while this call waited.
	if a.interfaceCopies(name, initiator) >= copies {
		return nil
	}
	// An incomplete record from an earlier attempt is harmless, because "-o new" resets an
	// existing record.
	if err := a.iscsiadm(ctx, nil, "-m", "iface", "-I", name, "-o", "new"); err != nil {
		return classifyError(err, "create the interface record "+name)
	}
	if err := a.iscsiadm(ctx, nil, "-m", "iface", "-I", name, "-o", "update", "-n", "iface.initiatorname", "-v", initiator); err != nil {
		return classifyError(err, "set the initiator name in the interface record "+name)
	}
	return nil
}

// RemoveInterface deletes the interface record of an initiator that will not log in again.
func (a *Attacher) RemoveInterface(ctx context.Context, initiator string) error {
	name := interfaceName(initiator)
	if a.interfaceCopies(name, initiator) == 0 {
		return nil
	}
	return a.iscsiadm(ctx, nil, "-m", "iface", "-I", name, "-o", "delete")
}

// interfaceCopies returns the number of database directories in which the interface record
// exists and has the given initiator name.
func (a *Attacher) interfaceCopies(name, initiator string) (copies int) {
	for _, db := range a.databases {
		content, err := os.ReadFile(filepath.Join(db, "ifaces", name))
		if err == nil && slices.Contains(strings.Split(string(content), "\n"), "iface.initiatorname = "+initiator) {
			copies++
		}
	}
	return copies
}

// createRecord creates the open-iscsi node record for one portal. First, iscsiadm creates
// the file with the host's default settings. Then createRecord edits the file directly, so
// that passwords never appear on a command line.
func (a *Attacher) createRecord(ctx context.Context, t attach.Target, p portal, iface string, c *chap.Credentials) error {
	iqn := t.IQN
	if err := a.iscsiadm(ctx, nil, "-m", "node", "-T", iqn, "-p", p.String(), "-I", iface, "-o", "new"); err != nil {
		return classifyError(err, "create the node record of "+iqn)
	}
	path, err := a.recordPath(iqn, p)
	if err != nil {
		return err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return fault.New(fault.Unavailable, "cannot read the node record of %s: %w", iqn, err)
	}
	content, err = withSettings(content, append(a.settings(c), setting{"iface.initiatorname", t.Initiator}))
	if err != nil {
		return err
	}
	if err := replaceFile(path, tempRecordPath(path, iqn, iface), content); err != nil {
		return fault.New(fault.Unavailable, "cannot write the node record of %s: %w", iqn, err)
	}
	return nil
}

// recordPath finds the file nodes/IQN/HOST,PORT that iscsiadm created.
func (a *Attacher) recordPath(iqn string, p portal) (string, error) {
	for _, db := range a.databases {
		path := filepath.Join(db, "nodes", iqn, p.host+","+strconv.Itoa(p.port))
		if fi, err := os.Lstat(path); err == nil && fi.Mode().IsRegular() {
			return path, nil
		}
	}
	return "", fault.New(fault.Unavailable, "cannot find the node record that iscsiadm created for %s in %s",
		iqn, strings.Join(a.databases, ", "))
}

// tempRecordPath returns the path of the temporary file for a record. The file must be
// outside the nodes directory, because open-iscsi treats every file in that directory as a
// record. The file name contains the interface and the target, so that a leftover file can
// be identified after a crash.
func tempRecordPath(record, iqn, iface string) string {
	db := filepath.Dir(filepath.Dir(filepath.Dir(record)))
	return filepath.Join(db, "."+iface+"-"+iqn)
}

// findTempRecords returns a target's temporary record files, for all interfaces.
func (a *Attacher) findTempRecords(iqn string) ([]string, error) {
	var all []string
	for _, db := range a.databases {
		found, err := filepath.Glob(filepath.Join(db, "."+interfacePrefix+"*-"+iqn))
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// authPrefix is the prefix of the CHAP settings. Values inherited from the host's
// iscsid.conf are dropped, because they are meant for other targets.
const authPrefix = "node.session.auth."

// setting is a line of a node record.
type setting struct{ key, value string }

// settings returns the values that Tarn sets in a node record. They shorten the login
// timeouts, because with the defaults of open-iscsi a login to a missing target takes two
// minutes to fail.
func (a *Attacher) settings(c *chap.Credentials) []setting {
	seconds := func(d time.Duration) string { return strconv.Itoa(max(1, int(d.Seconds()))) }
	list := []setting{
		{"node.startup", "manual"},
		{"node.conn[0].startup", "manual"},
		{"node.leading_login", "No"},
		{"node.session.nr_sessions", "1"},
		{"node.session.initial_login_retry_max", strconv.Itoa(loginRetries)},
		{"node.session.timeo.replacement_timeout", seconds(a.cfg.ReplacementTimeout)},
		{"node.conn[0].timeo.login_timeout", seconds(a.cfg.LoginTimeout)},
	}
	if a.isPath {
		list = append(list,
			setting{"node.session.scan", "manual"},
			setting{"node.conn[0].timeo.noop_out_interval", seconds(pingInterval)},
			setting{"node.conn[0].timeo.noop_out_timeout", seconds(pingTimeout)},
		)
	} else {
		list = append(list, setting{"node.session.scan", "auto"})
	}
	if a.endless {
		list = append(list, setting{"node.session.reopen_max", "0"})
	}
	if c == nil {
		return append(list, setting{authPrefix + "authmethod", "None"})
	}
	list = append(list,
		setting{authPrefix + "authmethod", "CHAP"},
		setting{authPrefix + "username", c.User},
		setting{authPrefix + "password", c.Password},
	)
	if c.MutualUser != "" {
		list = append(list,
			setting{authPrefix + "username_in", c.MutualUser},
			setting{authPrefix + "password_in", c.MutualPassword},
		)
	}
	return list
}

// withSettings returns the record with the settings added or replaced. Errors do not contain
// the values, which may be secret.
func withSettings(record []byte, settings []setting) ([]byte, error) {
	const begin, end = "# BEGIN RECORD", "# END RECORD"
	if !bytes.HasPrefix(record, []byte(begin)) || !bytes.Contains(record, []byte(end)) {
		return nil, fault.New(fault.Unavailable, "iscsiadm wrote an invalid node record")
	}
	for _, s := range settings {
		if s.value == "" || strings.ContainsFunc(s.value, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
			return nil, fault.New(fault.Invalid, "%s is empty or contains a space or a control character", s.key)
		}
	}
	var out bytes.Buffer
	for line := range strings.Lines(string(record)) {
		key, _, _ := strings.Cut(line, " = ")
		switch {
		case strings.HasPrefix(line, end):
			for _, s := range settings {
				fmt.Fprintf(&out, "%s = %s\n", s.key, s.value)
			}
		case strings.HasPrefix(key, authPrefix) && key != authPrefix+"chap_algs",
			slices.ContainsFunc(settings, func(s setting) bool { return s.key == key }):
			continue
		}
		out.WriteString(line)
	}
	return out.Bytes(), nil
}

// replaceFile atomically replaces a file. Only the owner can read the new file.
func replaceFile(path, temporary string, content []byte) error {
	if err := os.Remove(temporary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := changeRecord("write", func() error {
		f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		_, err = f.Write(content)
		return errors.Join(err, f.Close())
	})
	if err == nil {
		err = changeRecord("rename", func() error { return os.Rename(temporary, path) })
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(temporary))
	}
	return nil
}

func changeRecord(what string, effect func() error) error {
	return failpoint.Do(context.Background(), failpoint.File, what+" node record", effect)
}

// deleteRecords removes all records of the target and verifies the removal. It succeeds if
// no records exist.
func (a *Attacher) deleteRecords(ctx context.Context, iqn string) error {
	unfinished, err := a.findTempRecords(iqn)
	if err != nil {
		return err
	}
	for _, path := range unfinished {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fault.New(fault.Unavailable, "cannot remove the unfinished node record of %s: %w", iqn, err)
		}
	}
	if !a.hasRecords(iqn) {
		return nil
	}
	err = a.iscsiadm(ctx, nil, "-m", "node", "-T", iqn, "-o", "delete")
	if run.ExitCode(err) == exitNoObjects {
		return a.removeIgnoredRecords(iqn)
	}
	if a.hasRecords(iqn) {
		if err == nil {
			err = errors.New("iscsiadm returned success, but the record still exists")
		}
		return classifyError(err, "remove the node record of "+iqn)
	}
	return nil
}

// removeIgnoredRecords deletes a target's record files directly, for cases in which iscsiadm
// does not see them. A record can be empty because iscsiadm was killed. Or it can be in a
// directory that open-iscsi stopped using after an upgrade.
func (a *Attacher) removeIgnoredRecords(iqn string) error {
	for _, db := range a.databases {
		dir := filepath.Join(db, "nodes", iqn)
		if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
			continue // RemoveAll would fail if /etc is read-only
		}
		if err := changeRecord("remove", func() error { return os.RemoveAll(dir) }); err != nil {
			return fault.New(fault.Unavailable, "cannot remove the node record of %s: %w", iqn, err)
		}
	}
	return nil
}

func (a *Attacher) hasRecords(iqn string) bool {
	for _, db := range a.databases {
		entries, err := os.ReadDir(filepath.Join(db, "nodes", iqn))
		if len(entries) > 0 || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
			return true
		}
	}
	return false
}
