package vfs

import (
	"math/rand/v2"
	"sort"
)

// Crash returns a copy of the file system as a power cut at this moment might leave it. Everything that was synced
// survives. For each file and directory, Crash chooses at random whether none, all, a prefix or an arbitrary subset of
// the unsynced changes reached the disk, and whether a write was torn. It does not modify m.
func (m *Memory) Crash(random *rand.Rand) *Memory {
	m.mu.RLock()
	defer m.mu.RUnlock()
	crash := NewMemory()
	crash.ignoresCase = m.ignoresCase
	crash.root = m.root.afterCrash(random, map[*node]*node{})
	return crash
}

// Clone returns a copy of the file system in which everything is durable.
func (m *Memory) Clone() *Memory {
	m.mu.RLock()
	defer m.mu.RUnlock()
	clone := NewMemory()
	clone.ignoresCase = m.ignoresCase
	clone.root = m.root.clone()
	return clone
}

func (n *node) clone() *node {
	if !n.isDirectory() {
		data := append([]byte(nil), n.data...)
		return &node{data: data, stable: append([]byte(nil), data...)}
	}
	dir := newDirectory()
	for name, child := range n.entries { // any order
		c := child.clone()
		dir.entries[name], dir.stableEntries[name] = c, c
	}
	return dir
}

// afterCrash returns a copy of n as a power cut might leave it. The done map memoizes the results, because two names
// can refer to the same node if only half of a cross-directory rename reached the disk.
func (n *node) afterCrash(random *rand.Rand, done map[*node]*node) *node {
	if s, ok := done[n]; ok {
		return s
	}
	if !n.isDirectory() {
		data := append([]byte(nil), n.stable...)
		pick := chooseSurvivors(random, len(n.pending))
		for i, c := range n.pending {
			switch {
			case !pick.keeps(i):
			case c.data != nil && pick.tears(i):
				torn := c
				torn.data = c.data[:random.IntN(len(c.data)+1)]
				data = torn.apply(data)
			default:
				data = c.apply(data)
			}
		}
		s := &node{data: data, stable: append([]byte(nil), data...)}
		done[n] = s
		return s
	}
	names := make(map[string]*node, len(n.stableEntries))
	for name, child := range n.stableEntries { // any order
		names[name] = child
	}
	pick := chooseSurvivors(random, len(n.pendingNames))
	for i, c := range n.pendingNames {
		if pick.keeps(i) {
			c.apply(names)
		}
	}
	dir := newDirectory()
	done[n] = dir
	sorted := make([]string, 0, len(names))
	for name := range names { // any order
		sorted = append(sorted, name)
	}
	sort.Strings(sorted) // keeps the result deterministic for a given seed
	for _, name := range sorted {
		s := names[name].afterCrash(random, done)
		dir.entries[name], dir.stableEntries[name] = s, s
	}
	return dir
}

// survivors selects the unsynced changes that reached the disk.
type survivors struct {
	random *rand.Rand
	mode   int // what reached the disk: 0 nothing, 1 everything, 2 a prefix, 3 an arbitrary subset
	cut    int // in mode 2, the last change that reached the disk; if it is a write, it may be torn
}

func chooseSurvivors(random *rand.Rand, count int) survivors {
	s := survivors{random: random, mode: random.IntN(4)}
	if count > 0 {
		s.cut = random.IntN(count)
	}
	return s
}

func (s survivors) keeps(i int) bool {
	switch s.mode {
	case 0:
		return false
	case 1:
		return true
	case 2:
		return i <= s.cut
	default:
		return s.random.IntN(2) == 0
	}
}

func (s survivors) tears(i int) bool {
	switch s.mode {
	case 2:
		return i == s.cut
	case 3:
		return s.random.IntN(4) == 0
	default:
		return false
	}
}
