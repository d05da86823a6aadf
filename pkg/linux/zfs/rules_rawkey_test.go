package zfs_test

import (
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

var rawKeyRules = []rule{
	{"a raw key is shared with clones, which cannot change their parent", func(w *world) {
		ctx, root, dir := w.Context(), w.at("v"), filepath.Join(w.dir, "c")
		key, next := zfs.NewKey(), zfs.NewKey()
		key[0], key[1], key[31] = '\n', 0, '\n' // the key is not a line of text
		w.works(w.Create(ctx, zfs.Spec{Name: root, Key: key}))
		w.must(w.admin.TakeSnapshot(root+"@s"), w.Clone(ctx, root+"@s", zfs.Spec{Name: w.at("c")}), w.Mount(ctx, w.at("c"), dir, true))
		w.fails(w.UnloadKey(ctx, root), zfs.ErrBusy)
		w.works(w.LoadKey(ctx, root, next))
		w.fails(w.CheckKey(ctx, root, next), zfs.ErrWrongKey)
		w.works(w.CheckKey(ctx, root, key))
		w.fails(w.ChangeKey(ctx, w.at("c"), next), nil)
		w.works(w.ChangeKey(ctx, root, next))
		w.must(w.Unmount(ctx, dir))
		w.works(w.UnloadKey(ctx, root))
		w.works(w.UnloadKey(ctx, root))
		w.fails(w.ChangeKey(ctx, root, key), zfs.ErrNoKey)
		w.fails(w.LoadKey(ctx, root, key), zfs.ErrWrongKey)
		w.fails(w.LoadKey(ctx, root, next[1:]), zfs.ErrWrongKey)
		w.fails(w.LoadKey(ctx, w.at("none"), key), zfs.ErrNotExist)

		other := w.fs("other")
		w.fails(w.Rename(ctx, w.at("c"), other+"/c"), nil)
		w.works(w.Rename(ctx, w.at("c"), w.at("d")))
		w.works(w.Rename(ctx, root, other+"/v"))
		states, err := w.KeyStates(ctx, w.parent)
		w.works(err)
		equal(w, "encrypted datasets", len(states), 2)
		equal(w, "the clone's key", states[w.at("d")], zfs.KeyState{Root: other + "/v"})
		named, err := w.KeyStatesOf(ctx, []string{other, w.at("d")})
		w.works(err)
		equal(w, "encrypted datasets among the named ones", len(named), 1)
		equal(w, "the named clone's key", named[w.at("d")], states[w.at("d")])
		named, err = w.KeyStatesOf(ctx, nil)
		w.works(err)
		equal(w, "encrypted datasets without names", len(named), 0)
		_, err = w.KeyStatesOf(ctx, []string{w.at("none"), other})
		w.fails(err, zfs.ErrNotExist)
		w.works(w.LoadKey(ctx, other+"/v", next))
		equal(w, "the key is missing", w.get(w.at("d")).KeyMissing(), false)
	}},
	{"a promoted clone takes the older snapshots, and the key if its origin is the root", func(w *world) {
		ctx, key := w.Context(), zfs.NewKey()
		w.must(w.Create(ctx, zfs.Spec{Name: w.at("v"), Key: key}), w.admin.TakeSnapshot(w.at("v@s")), w.Clone(ctx, w.at("v@s"), zfs.Spec{Name: w.at("c")}))
		w.must(w.admin.TakeSnapshot(w.at("c@older")), w.admin.TakeSnapshot(w.at("c@t")), w.admin.TakeSnapshot(w.at("c@newer")))
		moved := w.fs("other") + "/c"
		w.must(w.Clone(ctx, w.at("c@t"), zfs.Spec{Name: moved}))
		w.works(w.Promote(ctx, moved))
		equal(w, "origin of the new clone", w.value(w.get(moved), "origin"), w.at("v@s"))
		equal(w, "origin of the old clone", w.value(w.get(w.at("c")), "origin"), moved+"@t")
		equal(w, "root", w.get(moved+"@older").EncryptionRoot(), w.at("v"))
		equal(w, "written", w.value(w.get(w.at("c")), "written"), "0")
		w.get(w.at("c@newer"))
		w.works(w.Promote(ctx, moved))
		equal(w, "root after a second promotion", w.get(w.at("v")).EncryptionRoot(), moved)
		w.works(w.CheckKey(ctx, moved, key))
		w.fails(w.Promote(ctx, moved), nil)
	}},
	{"a zvol with a raw key looks empty, and needs the key to grow", func(w *world) {
		ctx, name := w.Context(), w.at("z")
		w.works(w.Create(ctx, zfs.Spec{Name: name, VolumeBytes: 16 << 20, Thin: true, Key: zfs.NewKey()}))
		w.empty(w.get(name), true)
		w.retryWhile(func() error { return w.UnloadKey(ctx, name) }, zfs.ErrBusy)
		equal(w, "volsize", w.get(name).Bytes("volsize"), 16<<20)
		w.fails(w.SetAll(ctx, name, settings("volsize=33554432")), nil)
	}},
	{"a copy with a raw key resumes only with the same key", func(w *world) {
		ctx := w.Context()
		w.must(w.admin.Make(w.at("v")), w.admin.Write(w.at("v"), 1<<20), w.admin.TakeSnapshot(w.at("v@s")))
		for name, same := range map[string]bool{"c": true, "d": false} {
			spec := zfs.Spec{Name: w.at(name), Key: zfs.NewKey(), Properties: settings("tarn:key=k")}
			part := zfs.PartialName(spec.Name)
			w.must(w.admin.MakePartial(w.at("v@s"), spec), w.UnloadKey(ctx, part))
			before := w.get(part)
			equal(w, "tarn:key", w.value(before, "tarn:key"), "k")
			if !same {
				spec.Key = zfs.NewKey()
			}
			w.works(w.Copy(ctx, w.at("v@s"), spec))
			d := w.whole(spec.Name, w.at("v@s"))
			equal(w, "resumed", w.value(d, "guid") == w.value(before, "guid"), same)
			w.works(w.CheckKey(ctx, spec.Name, spec.Key))
		}
	}},
}
