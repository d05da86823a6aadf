package nfsd

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// The kernel will drop the cache entry without any action by the user, so the error is
// Unavailable rather than Precondition.
func TestAPathInTheExportCacheIsUnavailableForAWhile(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	for _, cache := range exportCaches() {
		h.write(filepath.Join(h.proc, "net/rpc", cache, "content"), "#path domain(flags)\n"+escapeWord(dir)+"\t192.0.2.1(rw)\n")
		h.write(filepath.Join(h.proc, "net/rpc", cache, "flush"), strconv.FormatInt(time.Now().Unix()+3600, 10)+"\n")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := h.ReleaseFilesystem(ctx, dir, nil); fault.Kind(err) != fault.Unavailable {
		t.Errorf("%v", err)
	}
	if err := h.dropCacheEntries(ctx, t.TempDir()); err != nil {
		t.Errorf("another path: %v", err)
	}
}

func FuzzParseCache(f *testing.F) {
	f.Add("/tank/a b", "*,192.0.2.1", "")
	f.Add("/", "$::1", "# /x\t(\n#\n# a 6 0x\n")
	f.Fuzz(func(t *testing.T, path, domain, noise string) {
		parseCache(handleCache, noise)
		parseCache(exportCache, noise)
		path, domain = "/"+path, "d"+domain
		if slices.Contains([]byte(domain), '(') {
			return // Client names have no parentheses.
		}
		p, d := escapeWord(path), escapeWord(domain)
		got := slices.Concat(parseCache(handleCache, d+" 6 0x07f9 "+p+"\n# "+d+" 6 0x07f9\n"), parseCache(exportCache, p+"\t"+d+"(rw)\n# "+p+"\t"+d+"()\n"))
		want := []cacheEntry{
			{handle: true, domain: domain, path: path, valid: true}, {handle: true, domain: domain, denial: true},
			{domain: domain, path: path, valid: true}, {domain: domain, path: path, denial: true},
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
