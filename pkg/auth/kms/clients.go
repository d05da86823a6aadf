package kms

import (
	"context"
	"errors"
	"sync"
)

// Clients holds one client for each configured KMS.
type Clients []*Client

// Find returns the client with the given name, or nil.
func (cs Clients) Find(name string) *Client {
	for _, c := range cs {
		if c.Name() == name {
			return c
		}
	}
	return nil
}

// Names returns the names of all clients.
func (cs Clients) Names() []string {
	var names []string
	for _, c := range cs {
		names = append(names, c.Name())
	}
	return names
}

// Run runs the poller of each client, and returns when all have stopped.
func (cs Clients) Run(ctx context.Context) {
	var pollers sync.WaitGroup
	for _, c := range cs {
		pollers.Go(func() { c.Run(ctx) })
	}
	pollers.Wait()
}

// Close closes all clients.
func (cs Clients) Close() error {
	var err error
	for _, c := range cs {
		err = errors.Join(err, c.Close())
	}
	return err
}
