package fakezfs

import "context"

// PeekAvailable implements controller.Host.
func (f *ZFS) PeekAvailable(ctx context.Context, dataset string) (bytes int64, mounted bool, err error) {
	err = do0(ctx, f, "peekavailable", dataset, func() error {
		if n := f.nodes[dataset]; n != nil && n.mountedAt != "" {
			bytes, mounted = f.available(n), true
		}
		return nil
	})
	return bytes, mounted, err
}
