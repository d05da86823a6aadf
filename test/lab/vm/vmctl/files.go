package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

//go:embed initrd-init
var initrdInit []byte

// setup holds the paths that the scripts in hack/vm pass to this program.
type setup struct {
	tree  string // the project
	image string // folder with vmlinuz, initrd, root.ext4
	agent string // static program for the guest
	cache string
}

func newSetup() setup {
	return setup{os.Getenv("TARN_TREE"), os.Getenv("TARN_VM_IMAGE"), os.Getenv("TARN_VM_AGENT"), os.Getenv("TARN_VM_CACHE")}
}

// selectImage builds the image of a Debian release unless it is cached. It puts the image's folder into the environment,
// where newSetup reads it, also in the supervisor of a daemon.
func selectImage(suite string) error {
	script := exec.Command(filepath.Join(newSetup().tree, "hack", "vm", "image"))
	script.Env = append(os.Environ(), "TARN_IMAGE="+suite)
	script.Stderr = os.Stderr
	out, err := script.Output()
	if err != nil {
		return &failure{max(script.ProcessState.ExitCode(), 1), "cannot prepare the image: " + err.Error()}
	}
	return os.Setenv("TARN_VM_IMAGE", strings.TrimSpace(string(out)))
}

// stateDir returns the parent of this user's guest directories. It is short because Unix
// socket paths are limited in length.
func stateDir() (string, error) {
	dir := cmp.Or(os.Getenv("TARN_VM_STATE"), fmt.Sprintf("/var/tmp/tarn-vm-%d", os.Getuid()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	info, err := os.Lstat(dir)
	if err != nil {
		return "", err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || !info.IsDir() || int(stat.Uid) != os.Getuid() {
		return "", fmt.Errorf("%s is not a folder of yours", dir)
	}
	return dir, nil
}

// lock locks a guest's directory, or returns nil if it is already locked. A supervisor holds
// the lock until it exits.
func lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir+".lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if free, err := tryLock(f); !free {
		f.Close()
		return nil, err
	}
	return f, nil
}

// sweep removes the directories that killed runners left behind.
func sweep(state string) {
	locks, _ := filepath.Glob(filepath.Join(state, "run-*.lock"))
	for _, path := range locks {
		dir := strings.TrimSuffix(path, ".lock")
		if held, err := lock(dir); err == nil && held != nil {
			os.RemoveAll(dir)
			os.Remove(path)
			held.Close()
		}
	}
}

// writeInitrd writes the image's initrd followed by the given files. The kernel accepts
// concatenated cpio archives.
func writeInitrd(path, base string, files []cpioFile) error {
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	defer out.Close()
	in, err := os.Open(base)
	if err != nil {
		return err
	}
	defer in.Close()
	if _, err := io.Copy(out, in); err != nil {
		return err
	}
	for i, f := range append(files, cpioFile{name: "TRAILER!!!"}) {
		if err := f.write(out, i+1); err != nil {
			return err
		}
	}
	return out.Close()
}

type cpioFile struct {
	name    string
	mode    os.FileMode
	content []byte
}

func (f cpioFile) write(w io.Writer, inode int) error {
	mode := uint32(f.mode.Perm())
	switch {
	case f.mode.IsDir():
		mode |= syscall.S_IFDIR
	case f.mode != 0:
		mode |= syscall.S_IFREG
	}
	header := "070701"
	for _, v := range []uint32{uint32(inode), mode, 0, 0, 1, 0, uint32(len(f.content)), 0, 0, 0, 0, uint32(len(f.name) + 1), 0} {
		header += fmt.Sprintf("%08x", v)
	}
	header += f.name + "\x00"
	if _, err := io.WriteString(w, header+pad(len(header))); err != nil {
		return err
	}
	if _, err := w.Write(f.content); err != nil {
		return err
	}
	_, err := io.WriteString(w, pad(len(f.content)))
	return err
}

func pad(n int) string { return "\x00\x00\x00"[:(4-n%4)%4] }

// shellQuote quotes s as one shell word.
func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// tail returns the last lines of a file for an error message.
func tail(path string, lines int) string {
	content, _ := os.ReadFile(path)
	all := strings.Split(strings.TrimRight(strings.ReplaceAll(string(content), "\r", ""), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
