package changes_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/tidwall/btree"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/changes"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// memory is a store that counts the bytes that are read from it and written to it.
type memory struct {
	entries        btree.Map[string, []byte]
	moved, largest int
}

func (m *memory) Get(key []byte) ([]byte, bool) {
	v, exists := m.entries.Get(string(key))
	m.moved += len(key) + len(v)
	return v, exists
}

func (m *memory) Put(key, v []byte) {
	m.entries.Set(string(key), bytes.Clone(v))
	m.moved, m.largest = m.moved+len(key)+len(v), max(m.largest, len(key)+len(v))
}

func (m *memory) Delete(key []byte) {
	m.entries.Delete(string(key))
	m.moved += len(key)
}

func (m *memory) Range(from, to []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		m.entries.Ascend(string(from), func(key string, v []byte) bool {
			m.moved += len(key) + len(v)
			return key <= string(to) && yield([]byte(key), v)
		})
	}
}

type unlimited struct{}

func (unlimited) Hold(int64, int) bool { return false }
func (unlimited) Release()             {}

// job is the first operator after the tables l and r, which have the columns id, k and v.
type job struct {
	*testing.T
	plan     *continuous.Plan
	operator *continuous.Operator
	limits   blocks.Limits
	store    memory
	env      expr.Env
	senders  []*changes.Sender
	task     *changes.Task
	err      error // of the task

	results       map[string]int64 // with their weights
	emitted, most int              // in this transaction, and in the largest one
}

func newJob(t *testing.T, selection string, limits blocks.Limits) *job {
	const table = "CREATE TEMPORARY TABLE %s (id BIGINT, k BIGINT, v BIGINT) WITH ('read' = 'table');"
	p, err := continuous.Load(t.Context(), map[string]string{continuous.VersionOption: planversion.Newest.Stored(),
		wire.QueryTablesOption: fmt.Sprintf(table+table, "l", "r"),
		wire.QueryOption: "CREATE TEMPORARY TABLE l (PRIMARY KEY (id)); CREATE TEMPORARY TABLE r (PRIMARY KEY (id));" +
			"CREATE TABLE o AS " + selection})
	if err != nil {
		t.Fatal(err)
	}
	j := &job{T: t, plan: p, operator: p.OperatorOf(tree.Below(p.Root)), limits: limits, results: map[string]int64{}}
	j.env.Row = make([]value.Value, p.Slots)
	for side := range j.operator.Sides {
		sender := changes.NewSender(j.operator, side, blocks.Route{Limits: limits, Partitions: 1,
			Progress: func() blocks.Progress { return blocks.Progress{} },
			Send:     func(_ int, block []byte, _ int64) error { return j.task.Receive(bytes.Clone(block)) }})
		sender.Buffer, j.senders = unlimited{}, append(j.senders, sender)
	}
	j.restart()
	return j
}

// restart keeps only the store.
func (j *job) restart() {
	j.task, j.err = changes.NewTask(j.operator, changes.TaskConfig{Limits: j.limits, Store: &j.store, Env: &j.env, Output: j})
	j.task.Buffer = unlimited{}
}

func (j *job) Fail(err error)    { j.Error(err) }
func (j *job) Late(*blocks.Late) { j.Error("a row is late") }
func (j *job) Tie()              { j.Error("two versions tie") }
func (j *job) Queued(_, _ int64) {}

func (j *job) Emit(weight, _ int64) {
	values, err := expr.EvalAll(nil, j.plan.Outputs, &j.env)
	if err != nil {
		j.Fatal(err)
	}
	row := string(value.AppendObject(nil, values, j.plan.Columns, nil))
	if j.results[row] += weight; j.results[row] < 0 {
		j.Fatalf("%s is taken back before it is added", row)
	} else if j.results[row] == 0 {
		delete(j.results, row)
	}
	j.emitted++
	j.most = max(j.most, j.emitted)
}

type tableRow struct{ id, k, v int64 }

func (j *job) change(side int, r tableRow, weight int64) {
	env := &expr.Env{Row: make([]value.Value, j.plan.Slots)}
	for _, u := range j.plan.Sources[side].Uses {
		env.Row[u.Slot] = value.NewBigint(map[string]int64{"id": r.id, "k": r.k, "v": r.v}[u.Path[0]])
	}
	j.err = errors.Join(j.err, j.senders[side].Add(env, weight, 0, &blocks.Place{}))
}

// commit gives the task a turn of one step first.
func (j *job) commit() {
	steps := 0
	j.err = errors.Join(j.err, j.task.Work(func() bool { steps++; return steps > 1 }))
	for _, s := range j.senders {
		j.err = errors.Join(j.err, s.Flush())
	}
	j.err, j.emitted = errors.Join(j.err, j.task.Flush()), 0
}

func (j *job) finish() {
	for j.commit(); j.task.Waiting() > 0 && j.err == nil; {
		j.commit()
	}
	if j.err != nil {
		j.Fatal(j.err)
	}
}

// The queue holds most changes here, and the task restarts in the middle of its jobs.
func TestFullJoinEqualsNestedLoops(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		j := newJob(t, "SELECT l.id AS a, r.id AS b FROM l FULL JOIN r ON l.k = r.k AND l.v < r.v", blocks.Limits{Entries: 2, BlockBytes: 64})
		tables, hasWaited := [2]map[int64]tableRow{{}, {}}, false
		for range 600 {
			side, r := random.IntN(2), tableRow{random.Int64N(60), random.Int64N(2), random.Int64N(9)}
			if former, exists := tables[side][r.id]; exists {
				j.change(side, former, -1)
				delete(tables[side], r.id)
			}
			if random.IntN(4) > 0 {
				tables[side][r.id] = r
				j.change(side, r, 1)
			}
			if random.IntN(5) == 0 {
				if j.commit(); j.err == nil && random.IntN(3) == 0 {
					j.restart()
				}
				hasWaited = hasWaited || j.task.Waiting() > 0
			}
		}
		j.finish()
		if want := fullJoin(tables); !maps.Equal(j.results, want) || !hasWaited {
			t.Fatalf("seed %d has %d rows, want %d; the queue was used: %v", seed, len(j.results), len(want), hasWaited)
		}
	}
}

func fullJoin(tables [2]map[int64]tableRow) map[string]int64 {
	rows := map[string]int64{}
	for _, r := range tables[1] {
		rows[fmt.Sprintf(`{"a":null,"b":%d}`, r.id)] = 1
	}
	for _, l := range tables[0] {
		alone := fmt.Sprintf(`{"a":%d,"b":null}`, l.id)
		rows[alone] = 1
		for _, r := range tables[1] {
			if l.k == r.k && l.v < r.v {
				rows[fmt.Sprintf(`{"a":%d,"b":%d}`, l.id, r.id)] = 1
				delete(rows, alone)
				delete(rows, fmt.Sprintf(`{"a":null,"b":%d}`, r.id))
			}
		}
	}
	return rows
}

// fill gives one key many rows of l.
func (j *job) fill(rows int64) {
	for id := range rows {
		if j.change(0, tableRow{id, 1, id}, 1); id%50 == 0 {
			j.commit()
		}
	}
	j.finish()
}

func TestGrowthOfTransactionsWithTheResultsOfOneUpdate(t *testing.T) {
	largest := func(rows int64) (transaction, entry int) {
		j := newJob(t, "SELECT l.id, r.v FROM l LEFT JOIN r ON r.id = l.k", blocks.Limits{Entries: 16, BlockBytes: 512})
		j.change(1, tableRow{1, 0, 7}, 1)
		j.fill(rows)
		j.change(1, tableRow{1, 0, 7}, -1)
		j.change(1, tableRow{1, 0, 8}, 1)
		j.finish()
		if last := fmt.Sprintf(`{"id":%d,"v":8}`, rows-1); len(j.results) != int(rows) || j.results[last] != 1 {
			t.Errorf("%d rows give %d results", rows, len(j.results))
		}
		return j.most, j.store.largest
	}
	few, small := largest(1000)
	many, large := largest(10_000)
	if many > 2*few || large > 2*small {
		t.Errorf("a transaction has up to %d results, and an entry %d bytes; with ten times the rows, %d and %d", few, small, many, large)
	}
}

func TestGrowthOfADeletionWithTheRowsOfItsKey(t *testing.T) {
	for _, selection := range []string{
		"SELECT k, MIN(v) AS least, MAX(v) AS most, COUNT(DISTINCT v) AS n, SUM(v) AS total FROM l GROUP BY k",
		"SELECT id FROM l QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) <= 3",
		"SELECT l.id FROM l LEFT JOIN r ON r.id = l.k",
	} {
		bytesMoved := func(rows int64) int {
			j := newJob(t, selection, blocks.UsualLimits)
			j.fill(rows)
			before := j.store.moved
			j.change(0, tableRow{0, 1, 0}, -1)
			j.finish()
			return j.store.moved - before
		}
		if few, many := bytesMoved(500), bytesMoved(5000); many > 2*few {
			t.Errorf("%s reads and writes %d bytes, and %d with ten times the rows", selection, few, many)
		}
	}
}

func TestRowThatWasNeverAddedStopsTheTask(t *testing.T) {
	for _, selection := range []string{
		"SELECT k, COUNT(*) AS n FROM l GROUP BY k",
		"SELECT id FROM l QUALIFY ROW_NUMBER() OVER (PARTITION BY k ORDER BY v) <= 3",
		"SELECT l.id FROM l JOIN r ON r.id = l.k",
	} {
		j := newJob(t, selection, blocks.UsualLimits)
		j.change(0, tableRow{}, -1)
		if j.commit(); !errors.Is(j.err, value.ErrCorrupt) {
			t.Errorf("%s gives %v", selection, j.err)
		}
	}
}
