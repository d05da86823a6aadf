package grant

import (
	"errors"
	"testing"
)

func TestOnlyAControllerMakesAStorageHost(t *testing.T) {
	s := Store{t.TempDir()}
	node, err := s.Announce("worker")
	if err != nil {
		t.Fatal(err)
	}
	before, beforeErr := s.HasController()
	err = errors.Join(beforeErr, node.Close(), s.AnnounceController())
	after, afterErr := s.HasController()
	if err := errors.Join(err, afterErr); err != nil || before || !after {
		t.Errorf("before the announcement: %v, and after it: %v: %v", before, after, err)
	}
}
