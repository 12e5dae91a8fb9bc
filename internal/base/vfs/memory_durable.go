package vfs

import (
	"path"
	"slices"
	"strings"
)

// Durable returns what a file holds after a power cut that loses all unsynced changes, or nil if the file is then missing.
func (m *Memory) Durable(name string) []byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	found := m.root
	for part := range strings.SplitSeq(strings.TrimPrefix(path.Clean(name), "/"), "/") {
		found = found.stableEntries[m.spelling(found, part)]
		if found == nil {
			return nil
		}
	}
	return slices.Clone(found.stable)
}
