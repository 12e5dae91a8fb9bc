package member

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Table holds the groups of one partition of __consumer_offsets. Unless their comments say otherwise, its methods must
// be called on the partition's loop (see statemachine.Shard).
type Table struct {
	Owner
	leading bool
	used    int64 // memory charged to the pool
	listed  atomic.Int64

	// mu guards groups and their epochs. The loop holds it for writing, and other goroutines hold it for reading.
	mu     sync.RWMutex
	groups map[string]Group
}

// Owner is all that groups know about their coordinator. The table calls the functions on the partition's loop.
type Owner struct {
	Host   Host
	Topics Topics
	Clock  *clock.Majority // nil for the node's own clock
	Memory *memory.Pool    // for groups, members and offsets; nil for no limit
	// HasOffsets reports whether a group has committed or pending offsets.
	HasOffsets func(group string) bool
	// AddSimple adds a simple group, which has offsets but no members.
	AddSimple func(group string)
}

// NewTable returns a table without groups.
func NewTable(o Owner) *Table { return &Table{Owner: o, groups: map[string]Group{}} }

// Group returns a group, or nil.
func (t *Table) Group(id string) Group { return t.groups[id] }

// Peek is like Group, but may be called from any goroutine.
func (t *Table) Peek(id string) Group {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.groups[id]
}

// GroupIDs returns the ids of all groups, sorted.
func (t *Table) GroupIDs() []string { return slices.Sorted(maps.Keys(t.groups)) }

// AddGroup adds a group whose id is not in use.
func (t *Table) AddGroup(g Group) {
	t.mu.Lock()
	t.groups[g.Name()] = g
	t.mu.Unlock()
	t.Use(groupBytes + int64(len(g.Name())))
	t.listed.Add(listedGroupBytes + int64(len(g.Name())))
}

// DropGroup removes a group, if it exists. Clients with waiting requests have to rejoin.
func (t *Table) DropGroup(id string) {
	g := t.groups[id]
	if g == nil {
		return
	}
	g.Close(kafka.RebalanceInProgress)
	g.Release()
	t.mu.Lock()
	delete(t.groups, id)
	t.mu.Unlock()
	t.Use(-groupBytes - int64(len(id)))
	t.listed.Add(-listedGroupBytes - int64(len(id)))
}

// RemoveGroup applies the tombstone of a group. If the group still has offsets, it becomes a simple group.
func (t *Table) RemoveGroup(id string) {
	t.DropGroup(id)
	if t.HasOffsets(id) {
		t.AddSimple(id)
	}
}

// Leading returns false while the log is being loaded, and after Close.
func (t *Table) Leading() bool { return t.leading }

// Lead gives a new session to every member that was loaded from the log.
func (t *Table) Lead() {
	t.leading = true
	for _, id := range t.GroupIDs() {
		t.groups[id].Loaded()
	}
}

// Close answers all waiting requests with NOT_COORDINATOR.
func (t *Table) Close() {
	t.leading = false
	for _, id := range t.GroupIDs() {
		t.groups[id].Close(kafka.NotCoordinator)
	}
	t.Use(-t.used)
}

// Epochs calls visit with the epoch of each group. It may be called from any goroutine.
func (t *Table) Epochs(visit func(group string, epoch int32)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for id, g := range t.groups { // any order
		visit(id, g.Epoch())
	}
}

// SetEpoch changes the epoch of one of the table's groups, which Epochs reads from other goroutines.
func SetEpoch[T any](t *Table, epoch *T, to T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*epoch = to
}

// ListSize estimates the size of the groups in a ListGroups response. It may be called from any goroutine.
func (t *Table) ListSize() int64 { return t.listed.Load() }

// NowMs returns the time for timestamps in the log, in Unix milliseconds.
func (t *Table) NowMs() int64 { return t.Clock.Stamp(t.Host.Now()) }

// IsRecent reports whether a timestamp from the log is less than limitMs old. A timestamp in the future is not recent:
// the clock was set back, or the previous coordinator's clock was fast. Waiting for the clock to reach such a timestamp
// could stall a group for hours.
func (t *Table) IsRecent(timestampMs, limitMs int64) bool {
	age := t.NowMs() - timestampMs
	return age >= 0 && age < limitMs
}
