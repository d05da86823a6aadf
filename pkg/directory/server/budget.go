package server

import (
	"iter"
	"maps"
	"slices"
)

// The server stores the resource names and versions that a client sends. The cost of such a text
// is its length plus entryBytes, which stands for its entries in maps.
const (
	// maxStreamCost limits the subscriptions of one stream, and also each request.
	maxStreamCost = 128 << 10
	entryBytes    = 64
	maxNameBytes  = 512
)

// costOf returns the cost of the texts, or an error if one is too long for a name.
func costOf(lists ...iter.Seq[string]) (cost int, err error) {
	for _, list := range lists {
		for text := range list {
			if len(text) > maxNameBytes {
				return 0, invalid("a resource name has %d bytes and the limit is %d: use names such as tank.nfs", len(text), maxNameBytes)
			}
			cost += len(text) + entryBytes
		}
	}
	return cost, nil
}

func checkCost(cost int) error {
	if cost > maxStreamCost {
		return invalid("the resource names need %d bytes and the limit of a stream is %d: subscribe to * instead", cost, maxStreamCost)
	}
	return nil
}

// checkRequest returns an error if the names and versions of one request exceed the limit.
func checkRequest(subscribe, unsubscribe []string, versions map[string]string) error {
	cost, err := costOf(slices.Values(subscribe), slices.Values(unsubscribe), maps.Keys(versions), maps.Values(versions))
	if err != nil {
		return err
	}
	return checkCost(cost)
}

// unpublished returns the names in versions for which the server has no resource.
func (s *Server) unpublished(versions map[string]string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var names []string
	for name := range versions {
		if _, published := s.published[name]; !published {
			names = append(names, name)
		}
	}
	return names
}
