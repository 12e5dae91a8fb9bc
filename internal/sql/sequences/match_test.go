package sequences

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/blocks/blockstest"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// matchRig gives the rows of some keys to the task of a pattern, and counts what that costs.
type matchRig struct {
	*testing.T
	*blockstest.Store
	Output // for the methods that must not be called

	operator *continuous.Operator
	node     *tree.Match
	env      *expr.Env
	task     *Task
	sender   *Sender
	now      int64

	read, pauses int
	sums         []int64
}

func (*matchRig) Table(_ context.Context, name syntax.Name) (*tables.Table, error) {
	number := value.Of(value.Bigint)
	t := tables.Describing(name.Text, []value.Field{{Name: "k", Type: number}, {Name: "v", Type: number}}, value.Of(value.String))
	return t, nil
}

func (r *matchRig) Get(key []byte) ([]byte, bool) {
	v, exists := r.Store.Get(key)
	r.read += len(v)
	return v, exists
}

func (r *matchRig) Emit(_, _ int64) {
	sum := r.node.Measures[len(r.node.Measures)-1]
	r.sums = append(r.sums, r.env.Row[sum.Column.Slot].Int())
}

func (r *matchRig) Fail(err error)       { r.Fatal(err) }
func (r *matchRig) Queued(_, _ int64)    {}
func (r *matchRig) Hold(int64, int) bool { return false }
func (r *matchRig) Release()             {}

func (r *matchRig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func newMatchRig(t *testing.T, searchBytes int) *matchRig {
	r := &matchRig{T: t, Store: blockstest.NewStore()}
	create, script, err := continuous.Parse(`CREATE TEMPORARY TABLE t (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '0' SECOND);
		CREATE TABLE q AS SELECT total FROM t MATCH_RECOGNIZE (PARTITION BY k ORDER BY _timestamp MEASURES SUM(b.v) AS total
		PATTERN (a b* c) WITHIN INTERVAL '1' HOUR DEFINE a AS v = 0, b AS v = 1 AND SUM(b.v) > 0, c AS v = 2)`, planversion.Newest)
	r.must(err)
	p, err := continuous.Bind(t.Context(), create, script, r)
	r.must(err)
	r.operator, r.env = p.Operators[0], &expr.Env{Row: make([]value.Value, p.Slots)}
	r.node = r.operator.Node.(*tree.Match)
	r.env.Pause = func() error {
		r.pauses++
		return nil
	}
	r.sender = NewSender(r.operator, blocks.Route{Limits: blocks.UsualLimits, Partitions: 1,
		Progress: func() blocks.Progress { return blocks.Progress{Time: r.now} },
		Send:     func(_ int, block []byte, _ int64) error { return r.task.Receive(slices.Clone(block)) }})
	r.sender.Buffer = r
	r.start(searchBytes)
	return r
}

func (r *matchRig) start(searchBytes int) {
	task, err := NewTask(r.operator, TaskConfig{Limits: blocks.UsualLimits, Store: r, Env: r.env, Output: r, SearchBytes: searchBytes})
	r.must(err)
	r.task, task.Buffer = task, r
}

// commit gives each key so many rows with a value.
func (r *matchRig) commit(keys, rows int, v int64) {
	for i := range keys * rows {
		r.now++
		r.env.Row[r.operator.Window.Time.Slot] = value.NewTime(value.TimestampLTZ, time.UnixMilli(r.now))
		r.env.Row[r.node.PartitionBy[0].Slot] = value.NewBigint(int64(i % keys))
		r.env.Row[r.node.References()[0].Of.Slot] = value.NewBigint(v)
		r.must(r.sender.Add(r.env, r.now, &blocks.Place{Offset: r.now}))
	}
	r.must(r.sender.Flush())
	r.must(r.task.Advance(r.now + 1))
	r.must(r.task.Work(func() bool { return false }))
	r.must(r.task.Flush())
}

func TestGrowthOfAnOpenMatchIsLinear(t *testing.T) {
	const rowsPerCommit, searchBytes = 500, 4096
	costsOf := func(rows int) map[string]int {
		r := newMatchRig(t, searchBytes)
		r.commit(1, 1, 0)
		for done := 0; done < rows; done += rowsPerCommit {
			if done == rows/2 {
				r.start(searchBytes)
			}
			r.commit(1, rowsPerCommit, 1)
		}
		r.commit(1, 1, 2)
		if !slices.Equal(r.sums, []int64{int64(rows)}) || len(r.Entries) > 2 {
			t.Fatalf("%d rows give %v, and leave %d entries", rows, r.sums, len(r.Entries))
		}
		return map[string]int{"bytes written": r.Written, "bytes read": r.read, "work": r.pauses}
	}
	few, many := costsOf(20_000), costsOf(100_000)
	for what := range few {
		if many[what] > 7*few[what] {
			t.Errorf("%s: %d for five times the rows, instead of %d", what, many[what], few[what])
		}
	}
}

func TestOpenMatchesShareTheirMemory(t *testing.T) {
	const keys, searchBytes = 50, 16 << 10
	r := newMatchRig(t, searchBytes)
	r.commit(keys, 1, 0)
	for range 4 {
		r.commit(keys, 100, 1)
		if kept := r.task.operator.(*match).searches; kept.bytes > searchBytes || len(kept.byKey) == 0 || len(kept.byKey) == keys {
			t.Fatalf("%d searches have %d bytes", len(kept.byKey), kept.bytes)
		}
	}
	r.commit(keys, 1, 2)
	if kept := r.task.operator.(*match).searches; kept.bytes != 0 || !slices.Equal(r.sums, slices.Repeat([]int64{400}, keys)) {
		t.Errorf("the sums are %v, and %d bytes are left", r.sums, kept.bytes)
	}
}
