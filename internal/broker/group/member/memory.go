package member

// Clients can create any number of groups, members and offsets, and the coordinator keeps all of them in memory. The
// table therefore charges them to a pool. When the pool is exhausted, the coordinator rejects new groups, members and
// offsets, but existing ones keep working. The sizes are estimates.
const (
	Bytes            = 700 // for a member
	OwnedBytes       = 100 // for a partition in an assignment
	groupBytes       = 700
	listedGroupBytes = 350 // for a group in a ListGroups response
)

// Use charges memory to the table, or releases it if bytes is negative.
func (t *Table) Use(bytes int64) {
	t.used += bytes
	t.Memory.Add(bytes)
}

// The coordinator accepts a new group, offset or member only while the pool usage is below these limits, in percent.
// The limits for offsets and members are higher than the limit for groups, so that the consumers of existing groups can
// still restart after clients have created too many groups.
const (
	MaxForGroups  = 85
	MaxForOffsets = 95
	MaxForMembers = 100
	MaxForPending = 100 // for uncommitted transactional offsets that will replace existing offsets
)

// HasMemory reports whether pool usage is below the given share, in percent. For a new group, it ignores share and uses
// MaxForGroups.
func (t *Table) HasMemory(share int64, group string) bool { return t.HasMemoryFor(0, share, group) }

// HasMemoryFor is like HasMemory, but assumes that the given number of bytes is also in use.
func (t *Table) HasMemoryFor(bytes, share int64, group string) bool {
	if t.Memory == nil {
		return true
	}
	if g := t.groups[group]; (g == nil || g.Provisional()) && !t.HasOffsets(group) {
		share = MaxForGroups
	}
	return t.Memory.Used()+bytes < t.Memory.Limit()/100*share
}

// NamesSize estimates the memory for a list of topic names.
func NamesSize(names []string) (size int64) {
	for _, name := range names {
		size += int64(len(name)) + 16
	}
	return size
}
