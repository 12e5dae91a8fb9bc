package scan

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	groupsName = "GROUP BY"
	// maxPartialBytes is how much a worker gathers before it takes the lock of the shared groups.
	maxPartialBytes = 1 << 20
	maxSortedGroups = 10_000
)

// groups has the states of all groups.
type groups struct {
	*plan.Grouping
	session *plan.Window // may be nil
	memory  *budget

	mu       sync.Mutex
	table    groupTable
	counted  int                  // the bytes of the table
	sessions map[string][]session // by the keys of PARTITION BY, in the order of time
}

// session has the times of its first and its last row.
type session struct {
	first, last int64
	states      []expr.State
}

// group reads all its input, and then passes on the row of each group.
func (r *run) group(ctx context.Context, n *tree.Aggregate, next take) error {
	g := newGroups(n, r.memory)
	err := r.produce(ctx, n.Input(), false, func(w *worker) error {
		if w.groups == nil { // a worker's rows end at one operator
			w.groups = &partialGroups{shared: g, table: groupTable{width: len(g.Aggregates)}}
		}
		return w.groups.add(w)
	})
	if err != nil {
		return err
	}
	return r.alone(ctx, func(w *worker) error { return g.each(w, next) })
}

func newGroups(n *tree.Aggregate, memory *budget) *groups {
	g := &groups{Grouping: n.Grouping, session: n.Session(), memory: memory, sessions: map[string][]session{}}
	g.table.width = len(g.Aggregates)
	if g.Keys == nil { // there is a result even without rows
		g.table.statesOf(nil)
	}
	return g
}

func (g *groups) countTable() error { return g.memory.resize(&g.counted, g.table.size(), groupsName) }

// sizeOf returns the bytes of a session.
func (g *groups) sizeOf(key int) int { return entrySize + key + len(g.Aggregates)*expr.StateSize }

func (g *groups) merge(states, others []expr.State) (grown int, err error) {
	for i, a := range g.Aggregates {
		more, err := a.Merge(&states[i], &others[i])
		if grown += more; err != nil {
			return grown, err
		}
	}
	return grown, nil
}

// partialGroups has the groups of one worker's latest rows.
type partialGroups struct {
	shared *groups
	table  groupTable
	bytes  int // within the states
}

func (p *partialGroups) add(w *worker) (err error) {
	g := p.shared
	if w.values, err = g.Inputs(w.values[:0], &w.env); err != nil {
		return err
	}
	if g.session != nil {
		return g.addToSession(w)
	}
	if w.key, err = g.AppendKey(w.key[:0], &w.env); err != nil {
		return err
	}
	grown, err := g.Add(p.table.statesOf(w.key), w.values)
	if p.bytes += grown; err != nil || p.bytes+p.table.size() < maxPartialBytes {
		return err
	}
	return p.flush()
}

// flush adds the groups to the shared ones. p may be nil.
func (p *partialGroups) flush() error {
	if p == nil || p.table.keys.keys == 0 {
		return nil
	}
	g := p.shared
	g.mu.Lock()
	defer g.mu.Unlock()
	for key, others := range p.table.drain() {
		grown, err := g.merge(g.table.statesOf(key), others)
		if err != nil {
			return &fatal{err}
		}
		if err := cmp.Or(g.memory.take(grown, groupsName), g.countTable()); err != nil {
			return err
		}
	}
	p.bytes = 0
	return nil
}

// fatal is an error that skipping a record cannot cure.
type fatal struct{ error }

// addToSession merges a row with all sessions that are at most the gap away.
func (g *groups) addToSession(w *worker) (err error) {
	ms, err := plan.TimeOf(g.session.Time, &w.env)
	if err != nil {
		return err
	}
	if w.key, _, err = plan.AppendKey(w.key[:0], g.session.PartitionBy, &w.env); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	list, gap, size := g.sessions[string(w.key)], g.session.Size.Milliseconds(), 0
	i, _ := slices.BinarySearchFunc(list, ms-gap, func(s session, earliest int64) int { return cmp.Compare(s.last, earliest) })
	if i == len(list) || list[i].first > ms+gap {
		list = slices.Insert(list, i, session{ms, ms, make([]expr.State, len(g.Aggregates))})
		size = g.sizeOf(len(w.key))
	} else if i+1 < len(list) && list[i+1].first <= ms+gap {
		if _, err := g.merge(list[i].states, list[i+1].states); err != nil {
			return &fatal{err}
		}
		list[i].last = list[i+1].last
		list, size = slices.Delete(list, i+1, i+2), -g.sizeOf(len(w.key))
	}
	if size != 0 {
		g.sessions[string(w.key)] = list
	}
	list[i].first, list[i].last = min(list[i].first, ms), max(list[i].last, ms)
	grown, err := g.Add(list[i].states, w.values)
	return cmp.Or(err, g.memory.take(size+grown, groupsName))
}

// closeSessions turns the sessions into groups.
func (g *groups) closeSessions() error {
	window := g.session
	for key, list := range g.sessions {
		delete(g.sessions, key)
		partition, err := plan.DecodeKey(nil, window.PartitionBy, []byte(key))
		if err != nil {
			return err
		}
		for _, s := range list {
			bounds := plan.Bounds{Start: s.first, End: s.last + window.Size.Milliseconds()}
			copy(g.table.statesOf(g.AppendWindowKey(nil, window, window.PartitionBy, partition, bounds)), s.states)
			_ = g.memory.take(-g.sizeOf(len(key)), groupsName) // giving back never fails
		}
	}
	return g.countTable()
}

// each puts the row of each group into the worker's row, and calls next. Unless there are very many, they come in the order of their keys.
func (g *groups) each(w *worker, next take) error {
	if err := g.closeSessions(); err != nil {
		return err
	}
	all := g.table.drain()
	if g.table.keys.keys <= maxSortedGroups {
		all = sorted(all)
	}
	for key, states := range all {
		w.env.NextRow()
		if err := cmp.Or(g.SetRow(w.env.Row, key, states), g.countTable(), w.env.Spend(w.rowWork)); err != nil {
			return err
		}
		if err := next(w); err != nil {
			return err
		}
	}
	return g.countTable()
}

func sorted(groups iter.Seq2[[]byte, []expr.State]) iter.Seq2[[]byte, []expr.State] {
	type group struct {
		key     []byte
		decoded []value.Value
		states  []expr.State
	}
	var all []group
	for key, states := range groups {
		decoded, _ := value.DecodeAll(nil, key) // SetRow reports the error
		all = append(all, group{key, decoded, states})
	}
	slices.SortFunc(all, func(a, b group) int { return slices.CompareFunc(a.decoded, b.decoded, value.Compare) })
	return func(yield func([]byte, []expr.State) bool) {
		for _, g := range all {
			if !yield(g.key, g.states) {
				return
			}
		}
	}
}
