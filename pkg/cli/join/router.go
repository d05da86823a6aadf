package join

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
)

// JoinRouter stores the secrets, enables the listeners for routers, and removes the credentials of an
// earlier join. With start, it also stops the sidecars and restarts Tarn. A refusal changes nothing.
func (h Host) JoinRouter(ctx context.Context, s Secrets, start bool, out io.Writer) error {
	before, err := readSettings(h.ConfigFile)
	if err != nil {
		return err
	}
	after, err := before.withListeners()
	if err != nil {
		return err
	}
	if err := h.checkAuthority(ctx, before.Config, s); err != nil {
		return err
	}
	files, note, err := h.keyFiles(ctx, before.Config, s.master)
	if err != nil {
		return err
	}
	for _, name := range certFiles {
		files = append(files, file{filepath.Join(after.Directory.CertDir, name), string(s.entries[name])})
	}
	if err := writeFiles(files); err != nil {
		return err
	}
	if err := h.switchSettings(after.text); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(out, "%sstored the host certificate in %s\n", note, after.Directory.CertDir); err != nil {
		return err
	}
	state := "stop any sidecars, and restart Tarn"
	if start {
		if err := h.stopSidecars(ctx); err != nil {
			return err
		}
		if err := h.restart(ctx, after.Config); err != nil {
			return err
		}
		state = fmt.Sprint("restarted Tarn, which accepts routers on port ", after.Routing.Port)
	}
	_, err = fmt.Fprintf(out, "%s\nNext: add this to router.pools in the chart's values:\n%s", state, after.routerEntries())
	return err
}
