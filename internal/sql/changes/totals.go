package changes

// The head of a group has the number of its rows, and the tally of each aggregate. MIN, MAX and COUNT(DISTINCT) also have an entry for
// each different value, with its count. Those of MIN and MAX are in their order, so the first one is the result. FIRST_VALUE and
// LAST_VALUE are the same for their items. An aggregate that collects has all its items in its tally, up to its limit. A sum of
// DOUBLE has an expr.ExactSum there. If a stream has been aggregated before a join, the inputs of a change are followed by their counts.

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type totals struct {
	*Task
	node    *tree.Aggregate
	width   int // the values of a change
	tallies []expr.Tally
	inputs  []value.Value // of a job, one change's after the other's
	values  []countedValue
	former  []expr.Tally
}

// countedValue is a value of an aggregate, with the key of its entry.
type countedValue struct {
	key    []byte
	value  value.Value
	weight int64
}

func newTotals(t *Task, n *tree.Aggregate) *totals {
	width := len(n.Aggregates)
	g := &totals{Task: t, node: n, width: width, tallies: make([]expr.Tally, width), former: make([]expr.Tally, width)}
	if n.Shares != nil {
		g.width *= 2
	}
	return g
}

// appendCounts appends the count of each aggregate's Share, or NULL.
func appendCounts(inputs []value.Value, n *tree.Aggregate, env *expr.Env) []value.Value {
	for _, slot := range n.AggregateSlots {
		var count value.Value
		if share, exists := n.Shares[slot]; exists {
			count = env.Row[share.Count.Slot]
		}
		inputs = append(inputs, count)
	}
	return inputs
}

// inputOf returns what a job's change gives to an aggregate.
func (g *totals) inputOf(j *job, change, aggregate int) expr.WeighedInput {
	inputs := g.inputs[change*g.width:]
	in := expr.WeighedInput{Input: inputs[aggregate], Weight: j.changes[change].weight, Terms: 1}
	if g.node.Shares == nil {
		return in
	}
	switch count := inputs[len(g.tallies)+aggregate]; {
	case count.IsNull(): // an outer join has found no row of the stream
	case g.node.Shares[g.node.AggregateSlots[aggregate]].IsSum:
		in.Terms = count.Int()
	default:
		in.Weight *= count.Int()
	}
	return in
}

// loadGroup returns the number of the group's rows. The head is nil if it has none.
func loadGroup(tallies []expr.Tally, stored []byte) (rows int64, err error) {
	if stored == nil {
		clear(tallies)
		return 0, nil
	}
	r := blocks.Reader{Rest: stored}
	rows = r.Number()
	for i := range tallies {
		tallies[i].Load(&r)
	}
	return rows, readError(&r)
}

func (g *totals) apply(j *job) (isDone bool, err error) {
	stored, exists := g.Store.Get(j.key)
	rows, err := loadGroup(g.tallies, stored)
	if err != nil {
		return false, err
	}
	defer func() { clear(g.inputs) }()
	g.inputs = g.inputs[:0]
	for _, c := range j.changes {
		if g.inputs, err = value.DecodeAll(g.inputs, c.row); err != nil {
			return false, err
		}
		rows += c.weight
	}
	if len(g.inputs) != len(j.changes)*g.width {
		return false, value.ErrCorrupt
	} else if rows < 0 {
		return false, errNegative
	}
	for i := range g.tallies {
		if err := g.weigh(j, i, exists); err != nil {
			return false, err
		}
	}
	return true, g.write(j.key, stored, rows)
}

// Begin gives an aggregate without keys its first result, unless it has had one. The task must be that of the empty key's partition.
func (t *Task) Begin() error {
	key := []byte{entrySpace}
	if _, exists := t.Store.Get(key); exists {
		return nil
	}
	g := t.operator.(*totals)
	clear(g.tallies)
	return g.write(key, nil, 0)
}

// write keeps the group of a query without GROUP BY, since that has a result even without rows.
func (g *totals) write(key, stored []byte, rows int64) error {
	g.value = binary.AppendVarint(g.value[:0], rows)
	tallied := len(g.value)
	for i := range g.tallies {
		g.value = g.tallies[i].Append(g.value)
	}
	remains := rows > 0 || g.node.Keys == nil
	if remains {
		g.Store.Put(key, g.value)
	} else if stored != nil {
		g.Store.Delete(key)
	}
	if stored != nil {
		if _, size := binary.Varint(stored); remains && bytes.Equal(stored[size:], g.value[tallied:]) {
			return nil
		}
		if _, err := loadGroup(g.former, stored); err != nil {
			return err
		}
		g.emitGroup(key, g.former, -1)
	}
	if remains {
		g.emitGroup(key, g.tallies, 1)
	}
	return nil
}

func (g *totals) emitGroup(key []byte, tallies []expr.Tally, weight int64) {
	err := plan.SetKey(g.Env.Row, g.node.Keys, g.node.KeySlots, key[1+endSize(g.plan):])
	for i := 0; i < len(tallies) && err == nil; i++ {
		g.Env.Row[g.node.AggregateSlots[i]], err = g.node.Aggregates[i].TallyResult(&tallies[i])
	}
	if err != nil {
		g.Fail(err)
		return
	}
	g.emit(weight, g.latest)
}

// weigh gives one aggregate the inputs of a job.
func (g *totals) weigh(j *job, i int, groupExists bool) error {
	a, tally := g.node.Aggregates[i], &g.tallies[i]
	if a.Collects() || a.Drifts() {
		return g.weighAll(j, i)
	}
	var prefix []byte
	if g.values = g.values[:0]; a.KeepsValues() {
		prefix = append(binary.BigEndian.AppendUint16(slices.Clip(j.key), uint16(i)), 0)
	}
	defer func() { clear(g.values) }()
	for n := range j.changes {
		in := g.inputOf(j, n, i)
		if prefix == nil {
			if err := a.Weigh(tally, in); err != nil {
				return err
			}
		} else if !in.Input.IsNull() {
			g.values = append(g.values, countedValue{appendName(slices.Clip(prefix), a, in.Input), in.Input.Canonical(a.Type), in.Weight})
		}
	}
	if len(g.values) == 0 {
		return nil
	}
	return g.countValues(a, tally, prefix, groupExists)
}

// weighAll is for an aggregate whose tally has an encoding of its state.
func (g *totals) weighAll(j *job, i int) error {
	inputs := make([]expr.WeighedInput, len(j.changes))
	for n := range j.changes {
		inputs[n] = g.inputOf(j, n, i)
	}
	if g.node.Aggregates[i].Drifts() {
		return g.tallies[i].WeighDoubles(inputs)
	}
	return g.node.Aggregates[i].WeighItems(&g.tallies[i], inputs)
}

func appendName(b []byte, a *expr.Expr, v value.Value) []byte {
	if a.IsDistinct() {
		return appendDigest(b, value.AppendKey(nil, v))
	}
	kind := a.Type.Kind
	if a.Picks() {
		kind = value.Bytes
	}
	return value.AppendOrdered(b, v, kind, a.TakesGreatest(), true)
}

// countValues changes the entries of an aggregate's values, and lets its tally follow.
func (g *totals) countValues(a *expr.Expr, tally *expr.Tally, prefix []byte, groupExists bool) error {
	slices.SortFunc(g.values, func(x, y countedValue) int { return bytes.Compare(x.key, y.key) })
	var extreme []byte // the key of the first entry; nil if there is none
	if !a.IsDistinct() && !tally.Extreme().IsNull() {
		extreme = appendName(slices.Clip(prefix), a, tally.Extreme())
	}
	hasLostExtreme := false
	for rest := g.values; len(rest) > 0; {
		v := rest[0]
		for rest = rest[1:]; len(rest) > 0 && bytes.Equal(rest[0].key, v.key); rest = rest[1:] {
			v.weight += rest[0].weight
		}
		if v.weight == 0 {
			continue
		}
		count, err := g.countValue(a, &v, groupExists)
		switch isNew := count == v.weight; {
		case err != nil:
			return err
		case a.IsDistinct() && isNew:
			tally.CountDistinct(1)
		case a.IsDistinct() && count == 0:
			tally.CountDistinct(-1)
		case a.IsDistinct():
		case count == 0:
			hasLostExtreme = hasLostExtreme || bytes.Equal(v.key, extreme)
		case extreme == nil || bytes.Compare(v.key, extreme) < 0:
			extreme = v.key
			tally.SetExtreme(v.value)
		}
	}
	if hasLostExtreme {
		return g.findExtreme(tally, prefix, extreme)
	}
	return nil
}

// countValue returns the new count of a value.
func (g *totals) countValue(a *expr.Expr, v *countedValue, groupExists bool) (count int64, err error) {
	count = v.weight
	if groupExists {
		stored, _ := g.Store.Get(v.key)
		before, _ := binary.Varint(stored)
		count += before
	}
	switch {
	case count < 0:
		return 0, errNegative
	case count == 0:
		g.Store.Delete(v.key)
	case a.IsDistinct():
		g.Store.Put(v.key, binary.AppendVarint(g.value[:0], count))
	default:
		g.value = value.Append(binary.AppendVarint(g.value[:0], count), v.value)
		g.Store.Put(v.key, g.value)
	}
	return count, nil
}

// findExtreme begins at the former one, and so does not pass the entries that were deleted before it.
func (g *totals) findExtreme(tally *expr.Tally, prefix, former []byte) error {
	_, before := partOf(prefix[:len(prefix)-1], 0)
	found, _ := g.search(nil, former, before, 1)
	if tally.SetExtreme(value.Value{}); found == nil {
		return nil
	}
	r := blocks.Reader{Rest: found[0].value}
	r.Number()
	tally.SetExtreme(r.Value())
	return readError(&r)
}
