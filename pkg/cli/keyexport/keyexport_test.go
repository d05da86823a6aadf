package keyexport

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/keyring"
)

func backup(volume, key int) keyring.Backup {
	return keyring.Backup{KeyedDataset: keyring.KeyedDataset{UUID: fmt.Sprint(volume)}, Properties: map[string]string{"tarn:key": fmt.Sprint(key)}}
}

func identities(t *testing.T, text []byte) []string {
	t.Helper()
	var entries []entry
	if err := json.Unmarshal(text, &entries); err != nil {
		t.Fatal(err)
	}
	var list []string
	for _, e := range entries {
		list = append(list, e.identity())
	}
	return list
}

func TestRandomExportsKeepEachEntryOnceWithTheCurrentOnesFirst(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var text []byte
	ever := map[string]bool{}
	for range 200 {
		var current []keyring.Backup
		for _, volume := range random.Perm(6)[:random.IntN(6)] {
			current = append(current, backup(volume, random.IntN(5)))
		}
		var err error
		if text, _, err = merge(string(text), current, time.Now()); err != nil {
			t.Fatal(err)
		}
		got := identities(t, text)
		for i, b := range current {
			id := entry{Backup: b}.identity()
			if ever[id] = true; got[i] != id {
				t.Fatalf("entry %d is %s, want %s", i, got[i], id)
			}
		}
		if len(got) != len(ever) {
			t.Fatalf("the file has %d of %d entries", len(got), len(ever))
		}
	}
}

func TestParallelUpdatesThroughALinkLoseNothing(t *testing.T) {
	file, link := filepath.Join(t.TempDir(), "keys.json"), filepath.Join(t.TempDir(), "link.json")
	if err := os.WriteFile(file, []byte("\ufeff"+`[{"uuid": "old", "properties": {"tarn:key": "1"}, "note": "mine"}]`), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(file, link); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			if _, err := Update(t.Context(), link, []keyring.Backup{backup(i, 1)}, time.Now()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	text, err := os.ReadFile(file)
	if err != nil || len(identities(t, text)) != 9 || !strings.Contains(string(text), `"note": "mine"`) {
		t.Errorf("%v: %s", err, text)
	}
}

func TestOtherFilesAreNotReplaced(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys.json")
	for _, text := range []string{"1-abc 0123\n", `[{"uuid": "cut`, `{"kms": []}`, `[{"id": "tank/a"}]`, "---\n- uuid: a\n"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Update(t.Context(), path, nil, time.Now())
		if after, _ := os.ReadFile(path); err == nil || string(after) != text {
			t.Errorf("%q became %q, with the error %v", text, after, err)
		}
	}
	if _, err := Update(t.Context(), filepath.Dir(path), nil, time.Now()); err == nil {
		t.Error("a directory was accepted")
	}
}

func FuzzMerge(f *testing.F) {
	f.Add(`[{"uuid": "1", "properties": {"tarn:key": "2"}}]`)
	f.Fuzz(func(t *testing.T, earlier string) {
		once, kept, err := merge(earlier, []keyring.Backup{backup(1, 1)}, time.Time{})
		if err != nil {
			return
		}
		if _, all, err := merge(string(once), nil, time.Time{}); err != nil || all != kept+1 {
			t.Errorf("%d of %d entries are left: %v", all, kept+1, err)
		}
	})
}
