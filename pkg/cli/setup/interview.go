package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// interview adds the pool and the addresses to the file. It asks the user for each value that
// was not given as a flag.
func (s *setup) interview(ctx context.Context, file *settings) (err error) {
	pool, address := s.Pool, strings.Join(s.Addresses, ",")
	if file.current.LocalOnly {
		address = cmp.Or(address, "127.0.0.1")
	}
	if file.current.Mode == config.Node {
		if address == "" {
			if address, err = s.askStorageHost(ctx, file); err != nil {
				return err
			}
		}
		return file.add(hintLines(address))
	}
	if pool == "" || address == "" {
		// Report missing packages and wrong flags before the first question.
		if _, err := s.repairs(ctx, file.current); err != nil {
			return err
		}
		if _, err := file.try(poolLines(cmp.Or(pool, anyPool(file.current)), cmp.Or(address, anyAddress))); err != nil {
			return err
		}
	}
	if pool == "" {
		if pool, err = s.askPool(ctx, file); err != nil {
			return err
		}
	}
	if address == "" {
		if address, err = s.askAddress(ctx, file, pool); err != nil {
			return err
		}
	}
	return file.add(poolLines(pool, address))
}

// anyAddress and anyPool stand for the answers that are still missing while the others are
// validated.
const anyAddress = "192.0.2.1"

func anyPool(c config.Config) string { return cmp.Or(c.Ephemeral.Pool, "tank") + "=tank" }

func hintLines(address string) string { return "portalHints: " + list(words(address)) + "\n" }

func poolLines(pool, address string) string {
	name, parent := parsePool(pool)
	return fmt.Sprintf("pools:\n  - name: %s\n    parent: %s\n    addresses: %s\n", scalar(name), scalar(parent), list(words(address)))
}

func (s *setup) askStorageHost(ctx context.Context, file *settings) (string, error) {
	if _, err := file.load(); err != nil {
		return "", err
	}
	return s.ask(ctx, question{"Address of the storage host", "--address", nil, func(answer string) (rejection, error) {
		if _, err := file.try(hintLines(answer)); err != nil {
			return rejection{reason: err.Error()}, nil //nolint:nilerr // the user can correct the answer
		}
		if len(words(answer)) == 0 {
			return rejection{reason: "the answer has no address"}, nil
		}
		return rejection{}, nil
	}})
}

// askPool asks where to create volumes. It offers the parent datasets of an earlier
// installation, and each ZFS pool that has no such dataset.
func (s *setup) askPool(ctx context.Context, file *settings) (string, error) {
	pools, err := s.importedPools(ctx)
	if err != nil {
		return "", err
	}
	if len(pools) == 0 {
		return "", errors.New("this host has no ZFS pool: create one with `zpool create`, or try Tarn with `tarn demo`")
	}
	parents, err := s.output(ctx, "zfs", "get", "-H", "-t", "filesystem", "-s", "local", "-o", "name", volume.PropDriver)
	if err != nil {
		return "", err
	}
	var found []string
	used := map[string]bool{}
	for parent := range strings.Lines(parents) {
		found = append(found, strings.TrimSpace(parent))
		used[zfs.PoolOf(parent)] = true
	}
	for _, pool := range pools {
		if !used[pool] {
			found = append(found, pool)
		}
	}
	return s.ask(ctx, question{"Pool or dataset for the volumes", "--pool", found, func(answer string) (rejection, error) {
		return s.reviewPool(ctx, file, pools, answer)
	}})
}

func (s *setup) reviewPool(ctx context.Context, file *settings, imported []string, answer string) (rejection, error) {
	cfg, err := file.try(poolLines(answer, anyAddress))
	if err != nil {
		return rejection{reason: err.Error()}, nil //nolint:nilerr // the user can correct the answer
	}
	p := cfg.Pools[0]
	if zpool := zfs.PoolOf(p.Parent); !slices.Contains(imported, zpool) && !cfg.HasMovablePools() {
		return rejection{reason: "this host has no ZFS pool " + zpool}, nil
	}
	o, err := s.examine(ctx, p.Parent, cfg.DriverName)
	if o.reason == "" || err != nil {
		return rejection{}, err
	}
	other, err := s.alternative(ctx, o, cfg.DriverName)
	if other != "" && strings.Contains(answer, "=") {
		other = p.Name + "=" + other
	}
	return rejection{o.describe(p.Parent), other}, err
}

func (s *setup) askAddress(ctx context.Context, file *settings, pool string) (string, error) {
	all, err := s.addresses()
	if err != nil {
		return "", fmt.Errorf("cannot list this host's addresses: %w: pass --address", err)
	}
	var found []string
	for _, a := range all {
		if a.IsGlobalUnicast() {
			found = append(found, a.String())
		}
	}
	return s.ask(ctx, question{"Address at which nodes reach this host", "--address", found, func(answer string) (rejection, error) {
		cfg, err := file.try(poolLines(pool, answer))
		if err != nil {
			return rejection{reason: err.Error()}, nil //nolint:nilerr // the user can correct the answer
		}
		for _, address := range cfg.Pools[0].Addresses {
			if !slices.ContainsFunc(all, func(own netip.Addr) bool { return own.String() == address }) {
				return rejection{reason: address + " is not assigned to any interface of this host"}, nil
			}
		}
		return rejection{}, nil
	}})
}

// question asks for the value of a flag.
type question struct {
	text, flag string
	// found lists the suggested answers.
	found []string
	// review returns why an answer is wrong. Its error ends the command.
	review func(answer string) (rejection, error)
}

// rejection is the reason why an answer is wrong, and a better answer if there is one. The zero
// value accepts the answer.
type rejection struct{ reason, offer string }

// ask repeats a question until the answer is right.
func (s *setup) ask(ctx context.Context, q question) (string, error) {
	for {
		answer, err := s.askOnce(ctx, q)
		if err != nil {
			return "", err
		}
		r, err := q.review(answer)
		switch {
		case r.reason == "" || err != nil:
			return answer, err
		case s.Yes:
			return "", fmt.Errorf("%s: pass %s", r.reason, strings.TrimSpace(q.flag+" "+r.offer))
		case r.offer != "":
			q.found = []string{r.offer}
		}
		if _, err := fmt.Fprintln(s.out, r.reason); err != nil {
			return "", err
		}
	}
}

// askOnce prints a question with its suggestions, and returns the answer. If there is exactly one
// suggestion, an empty answer accepts it. With several suggestions there is no default, because
// the first could be a boot pool or a public address.
func (s *setup) askOnce(ctx context.Context, q question) (string, error) {
	offer := ""
	switch {
	case len(q.found) == 1 && s.Yes:
		return q.found[0], nil
	case len(q.found) == 1:
		offer = " [" + q.found[0] + "]"
	case len(q.found) > 1:
		offer = " (found " + strings.Join(q.found, ", ") + ")"
	}
	if s.Yes {
		return "", fmt.Errorf("--yes has no single value to accept%s: pass %s", offer, q.flag)
	}
	for s.asked = true; ; {
		if _, err := fmt.Fprintf(s.out, "%s%s: ", q.text, offer); err != nil {
			return "", err
		}
		switch answer, err := s.readLine(ctx); {
		case answer != "":
			return answer, nil
		case err != nil:
			return "", fmt.Errorf("cannot read an answer: %w: pass %s", err, q.flag)
		case len(q.found) == 1:
			return q.found[0], nil
		}
	}
}

// readLine reads an answer. It returns at once after Ctrl-C, although the read still blocks.
func (s *setup) readLine(ctx context.Context) (string, error) {
	var line string
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = s.in.ReadString('\n')
		done <- err
	}()
	select {
	case err := <-done:
		return strings.TrimSpace(line), err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}
