package zfs

import "context"

// Promote makes a clone the owner of its origin snapshot and of all older snapshots. The former
// owner becomes a clone of that snapshot (zfs-promote(8)). If the former owner was an encryption
// root, the clone takes over that role.
func (c *Client) Promote(ctx context.Context, clone string) error {
	_, err := c.zfs(ctx, []string{"promote", clone}, clone)
	return err
}
