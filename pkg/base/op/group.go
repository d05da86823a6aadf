package op

import "context"

// Refuse makes every new operation of a group fail with the given error. Running operations
// continue. A nil error admits new operations again.
func (t *Table) Refuse(group string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused == nil {
		t.refused = map[string]error{}
	}
	t.refused[group] = err
}

// DrainGroup waits until no operation of a group runs, or until ctx ends.
func (t *Table) DrainGroup(ctx context.Context, group string) error {
	return t.drain(ctx, func(e *entry) bool { return e.Group == group })
}
