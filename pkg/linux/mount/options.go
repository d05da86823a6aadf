package mount

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// toolOptions lists the options that mount(8) and mount.nfs(8) do not pass to the filesystem. Each
// may also have the prefix "no".
var toolOptions = strings.Fields(`atime diratime relatime strictatime dev exec suid symfollow iversion silent loud auto defaults fail
	user users owner group _netdev comment context fscontext defcontext rootcontext seclabel
	shared rshared slave rslave private rprivate unbindable runbindable bg fg retry sloppy`)

// optionErrors are the messages of mount(8) and mount.nfs(8) for a rejected option.
var optionErrors = []string{"incorrect mount option", "bad option", "Unknown parameter", "Bad value", "Unexpected value"}

// explainOptions adds the names of the rejected options to the error of mount(8) or mount(2),
// which does not have them.
func explainOptions(err error, fsType string, options []string) error {
	if !errors.Is(err, unix.EINVAL) && !slices.ContainsFunc(optionErrors, func(text string) bool { return strings.Contains(run.Stderr(err), text) }) {
		return err
	}
	var problems []string
	for _, option := range options {
		name, _, _ := strings.Cut(option, "=")
		if slices.Contains(toolOptions, strings.TrimPrefix(name, "no")) || strings.HasPrefix(strings.ToLower(name), "x-") {
			continue
		}
		switch known, valid := tryOption(fsType, option); {
		case !known:
			problems = append(problems, fmt.Sprintf("%s has no mount option %q", fsType, name))
		case !valid:
			problems = append(problems, fmt.Sprintf("the mount option %q has an invalid value", name))
		}
	}
	if len(problems) == 0 {
		return err
	}
	return fmt.Errorf("%s: correct mountOptions in the PersistentVolume and its class: %w", strings.Join(problems, ", and "), err)
}

// tryOption lets the kernel parse one option, without mounting anything (fsconfig(2)). Both results
// are true if the kernel cannot do that, as for ext4 before Linux 5.17.
func tryOption(fsType, option string) (known, valid bool) {
	fd, err := unix.Fsopen(fsType, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return true, true
	}
	defer unix.Close(fd) //nolint:errcheck // nothing was written
	if name, value, assigned := strings.Cut(option, "="); assigned {
		err = unix.FsconfigSetString(fd, name, value)
	} else {
		err = unix.FsconfigSetFlag(fd, name)
	}
	if !errors.Is(err, unix.EINVAL) {
		return true, true
	}
	// The kernel's message can contain the value, so it must not be passed on.
	message := make([]byte, 1024)
	n, _ := unix.Read(fd, message) // some errors have no message
	return !strings.Contains(string(message[:max(n, 0)]), "Unknown parameter"), false
}
