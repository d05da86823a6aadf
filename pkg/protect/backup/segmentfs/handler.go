package segmentfs

import "github.com/hanwen/go-fuse/v2/fuse"

// cacheSeconds is long, because a mounted tree never changes.
const cacheSeconds = 24 * 60 * 60

// handler answers the kernel's requests. The embedded filesystem refuses all others.
type handler struct {
	fuse.RawFileSystem
	tree *Tree
}

func (h handler) entry(n node) fuse.EntryOut {
	return fuse.EntryOut{NodeId: uint64(n), EntryValid: cacheSeconds, AttrValid: cacheSeconds, Attr: h.tree.attributes(n)}
}

func (h handler) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	n, exists := h.tree.lookUp(node(in.NodeId), name)
	if !exists {
		return fuse.ENOENT
	}
	*out = h.entry(n)
	return fuse.OK
}

func (h handler) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	*out = fuse.AttrOut{AttrValid: cacheSeconds, Attr: h.tree.attributes(node(in.NodeId))}
	return fuse.OK
}

func (handler) OpenDir(<-chan struct{}, *fuse.OpenIn, *fuse.OpenOut) fuse.Status { return fuse.OK }

// ReadDirPlus sends the attributes with the names, so an unchanged segment costs no request of its own.
func (h handler) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	list := h.tree.children(node(in.NodeId))
	for _, n := range list[min(in.Offset, uint64(len(list))):] {
		entry := h.entry(n)
		slot := out.AddDirLookupEntry(fuse.DirEntry{Name: n.name(), Ino: entry.Ino, Mode: entry.Mode})
		if slot == nil {
			break
		}
		*slot = entry
	}
	return fuse.OK
}

// Open bypasses the page cache, whose readahead would count as data that the reader has received.
func (handler) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (h handler) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	n, buffer := node(in.NodeId), buffer[:in.Size]
	if n.kind() == sizeKind {
		text := h.tree.layout.SizeText()
		length := copy(buffer, text[min(in.Offset, uint64(len(text))):])
		return fuse.ReadResultData(buffer[:length]), fuse.OK
	}
	index, _ := h.tree.layout.Find(n.offset())
	data, status := h.tree.read(index, int64(in.Offset), buffer)
	return fuse.ReadResultData(data), status
}
