package iscsi

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"

	"github.com/tarn-csi/tarn/pkg/volume"
)

var initiatorName = regexp.MustCompile(`(?m)^(InitiatorName=\S|GenerateName=yes)`)

// StartProblem returns the cause and the remedy if a missing setting keeps the service iscsid
// from starting. root is the node's root directory.
//
// Tarn needs neither file, but the service of Debian and Ubuntu tests both (startup-checks.sh).
// Other distributions create the name in iscsi-init.service.
func StartProblem(root fs.FS) (cause, remedy string) {
	const nameFile, configFile = "/etc/iscsi/initiatorname.iscsi", "/etc/iscsi/iscsid.conf"
	isMissing := func(path string) bool {
		_, err := fs.Stat(root, path[1:])
		return errors.Is(err, fs.ErrNotExist)
	}
	remedy = `run: echo "InitiatorName=$(iscsi-iname)" > ` + nameFile + " && systemctl restart iscsid"
	switch text, err := fs.ReadFile(root, nameFile[1:]); {
	case isMissing(nameFile) && isMissing("/usr/lib/systemd/system/iscsi-init.service"):
		return nameFile + " is missing", remedy
	case err == nil && !initiatorName.Match(text):
		return nameFile + " has no InitiatorName", remedy
	case isMissing(configFile) && !isMissing("/lib/open-iscsi/startup-checks.sh"):
		return configFile + " is missing", "run: touch " + configFile + " && systemctl restart iscsid"
	}
	return "", ""
}

// explainNoDaemon adds the result of StartProblem to an error about a missing iscsid.
func (a *Attacher) explainNoDaemon(err error) error {
	if cause, remedy := StartProblem(a.root); cause != "" {
		return fmt.Errorf("%w; iscsid cannot start because %s: %s", err, cause, remedy)
	}
	return err
}

// IsSELinuxEnforcing reports whether SELinux enforces its policy on the node with this root directory.
func IsSELinuxEnforcing(root fs.FS) bool {
	mode, err := fs.ReadFile(root, "sys/fs/selinux/enforce")
	return err == nil && len(mode) > 0 && mode[0] == '1'
}

// SELinuxRemedy returns the command that lets iscsid connect to a port. The policies of Fedora and
// its relatives allow only a few ports, such as 3260 (iscsi.te).
func SELinuxRemedy(port uint16) string {
	return fmt.Sprintf("semanage port -a -t iscsi_port_t -p tcp %d", port)
}

// explainNoConnection adds the likely cause to the error of a login that could not connect to a port.
func (a *Attacher) explainNoConnection(err error, port int) error {
	if port == volume.DefaultISCSIPort || !IsSELinuxEnforcing(a.root) {
		return err
	}
	return fmt.Errorf("%w; SELinux is enforcing, and forbids iscsid to connect to port %d unless you run `%s`", err, port, SELinuxRemedy(uint16(port)))
}
