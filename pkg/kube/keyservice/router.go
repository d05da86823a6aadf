package keyservice

import (
	"context"
	"fmt"
)

// Router is what a Keeper needs to serve for many storage hosts. Such a Keeper creates a master
// key only at the request of its Founder, because a host can have one already.
type Router interface {
	// CheckKey returns an error while the hosts have not confirmed the master key. Unlike
	// Pools.MasterKeyError, it lets nodes get their keys although a further host has a wrong one.
	CheckKey() error
}

// checkUnneeded returns an error if a pool needs the master key that the router lacks.
func (k *Keeper) checkUnneeded(ctx context.Context) error {
	switch pool, err := k.Pools.EarlierKeyUser(ctx); {
	case pool == "":
		return err
	case k.Secret == "":
		return fmt.Errorf("the router has no master key, but pool %q uses one: set masterKeySecret or masterKeyFile to a copy of that key", pool)
	default:
		return fmt.Errorf("the Secret %s is missing: copy the master key from the host of pool %q, and run `kubectl create secret generic %[1]s --from-file=%[3]s` in Tarn's namespace", k.Secret, pool, SecretEntry)
	}
}
