package index

// trackedMap is a map that remembers which keys have changed since the last call to begin.
// The replace method preserves those changes. The map can therefore be reloaded from a slow
// ZFS listing without losing concurrent updates.
type trackedMap[K comparable, V any] struct {
	entries map[K]V
	changed map[K]bool
}

func (m *trackedMap[K, V]) begin() { m.changed = map[K]bool{} }

func (m *trackedMap[K, V]) set(key K, value V) {
	if m.entries == nil {
		m.entries = map[K]V{}
	}
	m.entries[key] = value
	m.markChanged(key)
}

func (m *trackedMap[K, V]) drop(key K) {
	delete(m.entries, key)
	m.markChanged(key)
}

func (m *trackedMap[K, V]) markChanged(key K) {
	if m.changed != nil {
		m.changed[key] = true
	}
}

func (m *trackedMap[K, V]) replace(listed map[K]V) {
	m.merge(listed)
	m.changed = nil
}

// merge is like replace, but keeps tracking.
func (m *trackedMap[K, V]) merge(listed map[K]V) {
	for key := range m.changed {
		if value, ok := m.entries[key]; ok {
			listed[key] = value
		} else {
			delete(listed, key)
		}
	}
	m.entries = listed
}
