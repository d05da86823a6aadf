//go:build guest

package nfsd

import "context"

// ExpireHere expires the cached grants for a path on the caller's thread. It fails if the
// kernel would need a flush.
func (e *Exporter) ExpireHere(ctx context.Context, source string) error {
	return e.expire(ctx, []*job{{source: source}})
}

// ReplaceDenialsHere replaces denials on the caller's thread.
func (e *Exporter) ReplaceDenialsHere() error { return e.replaceDenials() }
