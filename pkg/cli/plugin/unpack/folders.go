package unpack

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// folders holds the open folders from the top down to the current entry, so memory does not grow with the stream.
type folders struct {
	open []*folder
	warn func(string)
}

type folder struct {
	name string
	root *os.Root
	// newLevels counts this folder and its parents, as far as they hold only unpacked entries. Any other folder can
	// have a link of the user that leads elsewhere.
	newLevels int
	// header has the mode and time to set after the folder's entries. It can be nil.
	header *tar.Header
}

func openFolders(dir string, warn func(string)) (*folders, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	listing, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	top := &folder{name: dir}
	if _, err = listing.ReadDir(1); err == io.EOF {
		top.newLevels, err = 1, nil
	}
	if err := errors.Join(err, listing.Close()); err != nil {
		return nil, err
	}
	top.root, err = os.OpenRoot(dir)
	return &folders{[]*folder{top}, warn}, err
}

// add creates a folder. An existing folder keeps its mode.
func (f *folders) add(names []string, h *tar.Header) error {
	entered, err := f.enter(names)
	if err == nil && len(names) > 0 && entered.newLevels > 0 {
		entered.header = h
	}
	return err
}

// enter opens the folder at a path, and creates the missing ones.
func (f *folders) enter(names []string) (*folder, error) {
	shared := 0
	for shared < len(names) && shared+1 < len(f.open) && f.open[shared+1].name == names[shared] {
		shared++
	}
	f.leave(shared + 1)
	for _, name := range names[shared:] {
		child, err := f.open[len(f.open)-1].child(name)
		if err != nil {
			return nil, err
		}
		f.open = append(f.open, child)
	}
	return f.open[len(names)], nil
}

func (f *folder) child(name string) (*folder, error) {
	child := &folder{name: name}
	err := f.root.Mkdir(name, 0o755)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	if err == nil || f.newLevels > 0 {
		child.newLevels = f.newLevels + 1
	}
	// os.Root would follow a link that stays inside it.
	info, err := f.root.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, fmt.Errorf("%q exists, and is not a folder", name)
	}
	child.root, err = f.root.OpenRoot(name)
	return child, err
}

// leave closes all but the first count folders. The user keeps full access to each, to be able to delete it.
func (f *folders) leave(count int) {
	for i := len(f.open) - 1; i >= count; i-- {
		left := f.open[i]
		err := left.root.Close()
		if left.header != nil {
			err = cmp.Or(err, setMetadata(f.open[i-1].root, left.name, left.header, 0o700))
		}
		if err != nil {
			f.warn(fmt.Sprintf("cannot set the mode and time of %q: %v", left.name, withoutName(err)))
		}
	}
	f.open = f.open[:count]
}

// setMetadata omits the setuid, setgid and sticky bits, and those that the umask forbids.
func setMetadata(parent *os.Root, name string, h *tar.Header, added fs.FileMode) error {
	return cmp.Or(parent.Chtimes(name, h.ModTime, h.ModTime), parent.Chmod(name, fs.FileMode(h.Mode).Perm()&^umask|added))
}
