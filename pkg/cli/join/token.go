package join

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// maxPairPause is shorter than the two minutes after which Pacemaker acts on a stopped daemon.
const maxPairPause = 90 * time.Second

// Request holds the arguments of a join by token.
type Request struct {
	Token token.Token
	// Start lets the join stop and start Tarn's units. ReplaceCA lets it leave another CA.
	Start, ReplaceCA bool
	// Timeout limits the wait for a holder of the CA.
	Timeout time.Duration
}

// Join waits for a holder of the CA, and stores the certificate, the keys and the settings that it brings.
// A refusal changes no setting and no key. After any interruption, the same request finishes the join.
func (h Host) Join(ctx context.Context, r Request, out io.Writer) (err error) {
	if expires := time.Unix(r.Token.Expires, 0); time.Now().After(expires) {
		return fmt.Errorf("the token expired at %s, and this machine's clock shows %s: correct a wrong clock, or run `tarn machines invite` again", utc(expires), utc(time.Now()))
	}
	present, err := h.readOwn()
	if err != nil {
		return err
	}
	// The daemon has the port, and would overwrite the identity. The kernel keeps serving its volumes.
	wasRunning := r.Start && h.systemctl(ctx, "is-active", "tarn") == nil
	if wasRunning {
		defer func() {
			ctx, cancel := op.Uninterrupted(ctx, startTimeout)
			defer cancel()
			err = errors.Join(err, h.systemctl(ctx, "start", "tarn"))
		}()
	}
	if wasRunning && exists(filepath.Join(h.Root, ha.File)) {
		r.Timeout = min(r.Timeout, maxPairPause)
	}
	if r.Start {
		if err := h.systemctl(ctx, "stop", "tarn"); err != nil {
			return err
		}
	}
	l, err := h.Listen("tcp", fmt.Sprint(":", r.Token.Port))
	if err != nil {
		return fmt.Errorf("cannot wait for the CA's holder: %w: stop Tarn, and repeat the command", err)
	}
	var p plan
	a := applicant{token: r.Token, review: func(ctx context.Context, proposal machines.Proposal) (machines.Application, error) {
		next := present
		application, err := h.review(ctx, &next, r, proposal)
		if err == nil {
			p = next
		}
		return application, err
	}}
	w, err := a.await(ctx, l, r.Timeout)
	if err != nil {
		return err
	}
	if err := h.store(ctx, p, r.Token, w); err != nil {
		return fmt.Errorf("%w; the command is safe to repeat", err)
	}
	if _, err := fmt.Fprintln(out, strings.Join(append([]string{"joined as the " + p.after.Role() + " " + p.name}, w.Warnings...), "\nwarning: ")); err != nil {
		return err
	}
	if r.ReplaceCA && p.before != nil { // a new CA has no record of the hosts to which a pool can have moved
		w.NewPools = without(w.NewPools, p.before.Pools)
	}
	next := "Next: start Tarn."
	if r.Start {
		if next, err = h.start(ctx, p, w, wasRunning); err != nil || next == "" {
			return err
		}
	}
	_, err = fmt.Fprintln(out, next)
	return err
}

// store writes the configuration last, so that an interrupted join leaves a daemon that starts.
func (h Host) store(ctx context.Context, p plan, t token.Token, w machines.Welcome) error {
	files, err := h.keyFilesOf(ctx, p, w)
	if err != nil {
		return err
	}
	ca := machines.AuthorityFile(p.after)
	if p.leaves(t) && exists(ca) && !exists(ca+"."+t.ID()[:8]) {
		if err := atomicfile.Rename(ca, ca+"."+t.ID()[:8]); err != nil {
			return err
		}
	}
	for _, f := range []file{{ca, string(w.Authority)}, {filepath.Join(h.Root, ha.KeyFile), string(w.PairKey)}, {filepath.Join(h.Root, ha.File), p.pair}} {
		if f.text != "" && !exists(f.path) {
			files = append(files, f)
		}
	}
	if len(w.KMS) > 0 && len(p.after.KMS) == 0 {
		lines, err := config.Encode(map[string]any{"kms": w.KMS})
		if err != nil {
			return err
		}
		if _, err := config.TryShared(h.ConfigFile, p.own+"\n"+lines, p.shared); err == nil { // an empty list is deliberate
			p.own += "\n" + lines
		}
	}
	if err := writeFiles(append(files, file{p.after.SharedSettings, p.shared})); err != nil {
		return err
	}
	if err := p.identity.Install(p.key, w.Grant); err != nil {
		return err
	}
	return h.writeSettings(p.own)
}

// keyFilesOf returns the files with the CHAP key and the KMS keys. No earlier key is lost.
func (h Host) keyFilesOf(ctx context.Context, p plan, w machines.Welcome) (files []file, err error) {
	if p.after.HasPools() {
		files, err = h.keyFiles(ctx, *cmp.Or(p.before, &p.after), w.CHAPKey)
	} else if w.CHAPKey != nil {
		files = []file{{p.keyFile(), chap.Key(w.CHAPKey).Hex() + "\n"}}
	}
	if err != nil || w.KMSKeys == nil {
		return files, err
	}
	old, err := os.ReadFile(p.after.KMSKeyFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return append(files, file{p.after.KMSKeyFile, string(machines.AppendKeys(old, w.KMSKeys))}), nil
}

// start starts the units of a machine that has joined, and returns any last line for the user.
func (h Host) start(ctx context.Context, p plan, w machines.Welcome, wasRunning bool) (string, error) {
	if w.KMSKeys != nil {
		if err := h.systemctl(ctx, "enable", "--now", "tarn-kms"); err != nil {
			return "", err
		}
	}
	switch {
	case p.pair != "" && !wasRunning:
		return "Next: run `tarn ha setup` on this host.", nil
	case exists(filepath.Join(h.Root, ha.File)) || p.after.Mode == config.Router:
		return "restarted Tarn", h.restart(ctx, p.after)
	}
	// A pool from the host's own file exists already, possibly on a host that has not joined yet.
	var written config.Config
	if err := config.Decode(p.own, &written); err != nil {
		return "", err
	}
	return "", h.SetUp(ctx, without(w.NewPools, written.Pools))
}

func without(names []string, pools []config.Pool) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(pools, func(p config.Pool) bool { return p.Name == name })
	})
}
