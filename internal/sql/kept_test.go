package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const indexed = compacted + " key.index.enable=true"

// TestOddRecordsReadAsInAFreshScan adds each case's records to a table that is kept.
func TestOddRecordsReadAsInAFreshScan(t *testing.T) {
	n := start(t)
	const (
		plain  = `1 => {"id":1,"v":"a"}`
		event  = `1 => {"op":"c","source":{"ts_ms":1},"before":null,"after":{"id":1,"v":"a"}}`
		unsent = `1 => {"op":"u","source":{"ts_ms":2},"before":null,"after":{"id":1,"v":"` + string(debezium.DefaultPlaceholder) + `"}}`
	)
	for name, c := range map[string]struct {
		first, later, declaration string
		partition                 int32
		isKept                    bool
	}{
		"update":           {first: plain, later: `1 => {"id":1,"v":"b"}`, isKept: true},
		"empty_value":      {first: plain, later: `1 => `, isKept: true},
		"misfit":           {first: plain, later: `1 => {"id":[],"v":"b"}`, declaration: "(id BIGINT)", isKept: true},
		"copy_differs":     {first: plain, later: `2 => {"id":1.0,"v":"b"}`, isKept: true},
		"copy_changes":     {first: plain, later: `1 => {"id":2,"v":"b"}`, isKept: true},
		"number_spelling":  {first: plain, later: `1.0 => {"id":2,"v":"b"}`, declaration: "(id BIGINT)", isKept: true},
		"deletion_event":   {first: event, later: `1 => {"op":"d","source":{"ts_ms":2},"before":{"id":1},"after":null}`, isKept: true},
		"other_encoding":   {first: plain, later: `"1" => {"id":1,"v":"b"}`},
		"other_partition":  {first: plain, later: `1 => {"id":1,"v":"b"}`, partition: 1},
		"no_key":           {first: plain, later: `{"id":1,"v":"b"}`, declaration: "WITH ('read' = 'table')"},
		"declared_key":     {first: plain, later: `1 => {"id":2,"v":"b"}`, declaration: "(PRIMARY KEY (id))"},
		"stream":           {first: plain, later: `1 => {"id":1,"v":"b"}`, declaration: "WITH ('read' = 'stream')"},
		"unsent_value":     {first: event, later: unsent},
		"message_event":    {first: event, later: `1 => {"op":"m","source":{"ts_ms":2}}`},
		"truncation_event": {first: event, later: `1 => {"op":"t","source":{"ts_ms":2}}`},
	} {
		t.Log(name)
		v, script := n.viewer(64<<20), ""
		if c.declaration != "" {
			script = fmt.Sprintf("CREATE TEMPORARY TABLE %s_t %s; ", name, c.declaration)
		}
		compare := func() {
			for _, condition := range []string{"true", "id = 1", "id IN (2, 3)", "CAST(_key AS STRING) = '1'"} {
				v.compare(fmt.Sprintf("%sSELECT id, v FROM %s_t WHERE %s", script, name, condition))
			}
		}
		if strings.Contains(c.later, " => ") {
			n.create(name+"_t", 2, compacted)
		} else { // a compacted topic refuses it
			n.create(name+"_t", 2, "")
		}
		n.produce(n.client, name+"_t", 0, c.first)
		compare()
		n.produce(n.client, name+"_t", c.partition, c.later)
		compare()
		if kept, _ := v.shared.Kept(); kept > 0 != c.isKept {
			t.Errorf("%s: %d tables are kept", name, kept)
		}
	}
}

func TestKeptTableInJoinsAndSubqueries(t *testing.T) {
	v := start(t).viewer(64 << 20)
	v.topic("t", compacted, slices.Concat(accounts(3, 1, 0), accounts(2, 2, 0))...)
	v.topic("s", "", `{"id":0}`, `{"id":1}`, `{"id":2}`, `{"id":0}`, `{"id":1}`)
	v.compare("SELECT a.id, b.id FROM t a JOIN t b ON a.v = b.v WHERE a.id = 1")
	v.compare("SELECT id FROM t WHERE v = (SELECT max(v) FROM t)")
	v.compare("SELECT s.id, t.v FROM s JOIN t FOR SYSTEM_TIME AS OF s._timestamp ON s.id = t.id")
	v.compare("SELECT id, _headers FROM t")
	v.expectKept(1)
}

func TestTableIsLoadedAnewWhenTombstonesMayBeGone(t *testing.T) {
	v := start(t, gregortest.With("log.cleaner.backoff.ms", "10")).viewer(64 << 20)
	v.topic("t", compacted+" segment.bytes=1048576 min.cleanable.dirty.ratio=0", accounts(2, 1, 0)...)
	v.expect("SELECT id FROM t", "0; 1")
	_, err := v.admin.AlterTopicConfigs(v.Context(), []kadm.AlterConfig{{Name: "delete.retention.ms", Value: new("50")}}, "t")
	v.must(err)
	v.produce(v.client, "t", 0, "1 => ")
	v.await("the removal of the tombstone", func() bool {
		v.produce(v.client, "t", 0, accounts(1, 1, 600_000)...)
		left := &lines{}
		_, err := v.node.runTo(left, reading("t", "changes")+"SELECT _offset FROM t WHERE _offset = 2")
		return err == nil && left.all == nil
	})
	v.expect("SELECT id FROM t", "0")
}

// stalledLines waits at its first row.
type stalledLines struct {
	lines
	stalled, resume chan struct{}
}

func (l *stalledLines) Row(row []value.Value) error {
	if l.all == nil {
		close(l.stalled)
		<-l.resume
	}
	return l.lines.Row(row)
}

// stall runs a script up to its first row, or its error. finish lets it end.
func (v *viewer) stall(script string) (finish func() (*lines, error)) {
	out := &stalledLines{stalled: make(chan struct{}), resume: make(chan struct{})}
	ended := make(chan struct{})
	var err error
	go func() {
		defer close(ended)
		_, err = v.runTo(v.Context(), out, script)
	}()
	select {
	case <-out.stalled:
	case <-ended:
	}
	return func() (*lines, error) {
		close(out.resume)
		<-ended
		return &out.lines, err
	}
}

func (v *viewer) expectOnlyTablesInMemory() {
	v.Helper()
	if _, kept := v.shared.Kept(); v.shared.Used() != kept {
		v.Fatalf("%d bytes are in use, but the tables have %d", v.shared.Used(), kept)
	}
}

func TestSlowCursorKeepsItsStateAndHoldsNobodyUp(t *testing.T) {
	v := start(t).viewer(64 << 20)
	v.topic("t", compacted, accounts(3000, 1, 50)...)
	finish := v.stall("SELECT v FROM t")
	for version := 2; version < 6; version++ { // the table copies its records meanwhile
		v.produce(v.client, "t", 0, accounts(3000, version, 50)...)
		v.expect("SELECT min(v), count(*) FROM t", fmt.Sprint(version, " 3000"))
	}
	v.shared.SetLimit(0)
	out, err := finish()
	if v.must(err); !slices.Equal(out.all, slices.Repeat([]string{"1"}, 3000)) {
		t.Errorf("the cursor has got %.200s", out)
	}
	if used := v.shared.Used(); used != 0 {
		t.Errorf("%d bytes are still in use", used)
	}
}

func TestConcurrentStatementsSeeTheirOwnWrites(t *testing.T) {
	v := start(t).viewer(64 << 20)
	v.topic("t", compacted, accounts(1200, 0, 0)...)
	var sessions sync.WaitGroup
	for id := range 8 {
		sessions.Go(func() {
			for version := 1; version <= 30; version++ {
				v.produce(v.client, "t", 0, fmt.Sprintf(`%d => {"id":%[1]d,"v":%d,"pad":"%s"}`, id, version, strings.Repeat("x", 1000)))
				canceled, cancel := context.WithTimeout(t.Context(), time.Duration(version)*50*time.Microsecond)
				_, _ = v.runTo(canceled, &lines{}, "SELECT count(*) FROM t")
				cancel()
				if got, err := v.run(fmt.Sprintf("SELECT v FROM t WHERE id = %d", id)); got != fmt.Sprint(version) {
					t.Errorf("the key %d has %s, %v, want %d", id, got, err, version)
				}
			}
		})
	}
	sessions.Wait()
	v.expectOnlyTablesInMemory()
}

func TestKeptTableOutlivesItsClient(t *testing.T) {
	v := start(t).viewer(64 << 20)
	v.topic("t", compacted, accounts(2000, 1, 0)...)
	v.expect("SELECT sum(v) FROM t", "2000")
	v.reader.Close()
	v.traffic = &traffic{}
	v.reader = v.connect(kgo.WithHooks(v.traffic))
	v.expect("SELECT sum(v) FROM t", "2000")
	if fetched := v.fetchedBytes.Load(); fetched > 1000 {
		t.Errorf("the new client has fetched %d bytes", fetched)
	}
}

func TestRevokedUserLosesTheTable(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t, gregortest.Secure())
	login := func(user, password string) []kgo.Opt {
		return []kgo.Opt{kgo.DialTLSConfig(broker.TLS()), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())}
	}
	n := nodeOf(t, broker, login(broker.Login())...)
	n.topic("t", compacted, accounts(1500, 1, 0)...)
	_, err := n.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "ann", Mechanism: kadm.ScramSha512, Password: "secret"}})
	n.must(err)
	grant := func(operation kadm.ACLOperation) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ann").AllowHosts().Operations(operation)
	}
	for _, operation := range []kadm.ACLOperation{kadm.OpRead, kadm.OpDescribe} {
		_, err = n.admin.CreateACLs(t.Context(), grant(operation))
		n.must(err)
	}
	v := n.viewer(64<<20, login("ann", "secret")...)
	v.expect("SELECT count(*) FROM t", "1500")
	v.expectKept(1)
	_, err = n.admin.DeleteACLs(t.Context(), grant(kadm.OpRead))
	n.must(err)
	if rows, err := v.run("SELECT count(*) FROM t"); rows != "" || !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("the query gives %q, %v", rows, err)
	}
	v.expectKept(0)
}

func TestKeptTableOfAnotherViewerEvadesNoMask(t *testing.T) {
	v := start(t).viewer(64 << 20)
	v.topic("t", compacted, accounts(1500, 1, 0)...)
	masks, err := browse.ParseMaskRules([]string{"t:value.pad", "secrets:value.v"})
	v.must(err)
	masked := *v
	masked.name, masked.masks = "bob", masks
	v.expect("SELECT count(pad) FROM t", "1500")
	masked.expect("SELECT sum(v) FROM t", "1500")
	if _, err := masked.run("SELECT count(pad) FROM t"); err == nil || !strings.Contains(err.Error(), "masked") {
		t.Errorf("a masked column gives the error %v", err)
	}
	letter := &kgo.Record{Topic: "t", Key: []byte("0"), Value: []byte(`{"id":0,"v":2}`),
		Headers: []kgo.RecordHeader{{Key: kafka.DeadLetterTopic, Value: []byte("secrets")}}}
	v.must(v.client.ProduceSync(t.Context(), letter).FirstErr())
	v.expect("SELECT sum(v) FROM t", "1501")
	for range 2 {
		if rows, err := masked.run("SELECT sum(v) FROM t"); err == nil || !strings.Contains(err.Error(), "masked fields of secrets") {
			t.Errorf("a dead letter gives %q, %v", rows, err)
		}
	}
}

func TestIndexSparesALookupTheLoadOfALargeTable(t *testing.T) {
	v := start(t).viewer(64 << 20)
	v.topic("t", indexed, accounts(100_001, 1, 0)...)
	v.expect("SELECT v FROM t WHERE id = 7", "1")
	v.expectKept(0)
}

func TestTablesGiveWay(t *testing.T) {
	v := start(t).viewer(8 << 20)
	for _, topic := range []string{"a", "b", "c"} {
		v.topic(topic, compacted, accounts(1500, 1, 1000)...)
	}
	isKept := func(topic string) bool {
		before := v.fetchedBytes.Load()
		v.expect("SELECT count(*) FROM "+topic, "1500")
		return v.fetchedBytes.Load()-before < 1000
	}
	for i, want := range []bool{false, false, true, false, true, false} {
		if topic := "abacab"[i : i+1]; isKept(topic) != want {
			t.Fatalf("step %d: %s is kept: %t", i, topic, !want)
		}
	}
	v.must(v.shared.Take(6<<20, "a test"))
	v.expectKept(1)
	v.shared.Give(6 << 20)
	v.shared.SetLimit(2 << 20)
	v.expectKept(0)
}

func TestTooLargeTableIsScannedOnceForEachStatement(t *testing.T) {
	v := start(t).viewer(8 << 20)
	v.topic("t", compacted, accounts(5000, 1, 1000)...)
	v.expect("SELECT sum(v) FROM t", "5000")
	before := v.fetchedBytes.Load()
	v.expect("SELECT sum(v) FROM t", "5000")
	if fetched := v.fetchedBytes.Load() - before; fetched > 7<<20 {
		t.Errorf("it has fetched %d bytes of a topic with 5 MiB", fetched)
	}
	v.expectKept(0)
	v.expectOnlyTablesInMemory()
}

func TestOpenCursorsGetErrorsAndLeaveNoMemory(t *testing.T) {
	v := start(t).viewer(8 << 20)
	v.topic("s", "", accounts(2000, 1, 100)...)
	var cursors []func() (*lines, error)
	for range 10 {
		cursors = append(cursors, v.stall("SELECT * FROM s"))
	}
	refused := 0
	for _, finish := range cursors {
		_, err := finish()
		if _, isOfMemory := errors.AsType[*scan.MemoryError](err); isOfMemory {
			refused++
		} else {
			v.must(err)
		}
	}
	if refused == 0 || refused == len(cursors) {
		t.Errorf("%d of %d cursors were refused", refused, len(cursors))
	}
	v.expectOnlyTablesInMemory()
}

func TestLargeQueryLeavesRoomForSmallOnes(t *testing.T) {
	v := start(t).viewer(16 << 20)
	v.topic("t", compacted, accounts(1500, 1, 1000)...)
	const large = "SELECT a.pad || b.pad AS p FROM t a JOIN t b ON a.v = b.v ORDER BY p"
	for _, own := range []int64{4 << 20, 64 << 20} {
		v.options.Memory = own
		_, err := v.run(large)
		if _, isOfMemory := errors.AsType[*scan.MemoryError](err); !isOfMemory || strings.Contains(err.Error(), "all share") != (own > 16<<20) {
			t.Fatalf("with a limit of %d, the error is %v", own, err)
		}
		v.expectOnlyTablesInMemory()
	}
	v.must(v.shared.Take(12<<20+1<<19, "sessions")) // with the table, only the room for small queries is left
	v.expect("SELECT id FROM t ORDER BY id LIMIT 1", "0")
}

func TestSnapshotRefusesAChangedTopic(t *testing.T) {
	n := start(t)
	for topic, configs := range map[string]string{"kept": compacted, "stream": "", "indexed": indexed} {
		n.topic(topic, configs, accounts(3, 1, 0)...)
		v, query := n.viewer(64<<20), "SELECT v FROM "+topic+" WHERE id = 1"
		if v.snapshot = new(scan.Snapshot); topic == "indexed" { // a declared key is never kept
			query = "CREATE TEMPORARY TABLE indexed (PRIMARY KEY (id)); " + query
		}
		v.expect(query, "1")
		v.expect(query, "1")
		n.produce(n.client, topic, 0, accounts(1, 2, 0)...)
		if rows, err := v.run(query); rows != "" || !errors.Is(err, scan.ErrChanged) || !strings.Contains(err.Error(), topic) {
			t.Errorf("%s gives %q, %v", query, rows, err)
		}
	}
}

func TestRecentSampleHidesNoChange(t *testing.T) {
	v := start(t).viewer(64 << 20)
	for _, configs := range []string{compacted, ""} {
		for _, size := range []int{1, 1500} {
			topic := fmt.Sprint("t", len(configs), "_", size)
			v.topic(topic, configs, accounts(size, 1, 0)...)
			for _, step := range []struct{ record, columns string }{
				{`0 => {"id":0}`, "id"},
				{`0 => {"id":0,"named":1}`, "named"},
				{`0 => {"id":0,"starred":1}`, "*"},
				{`0 => {"id":0,"starred":"text"}`, "starred"},
			} {
				v.produce(v.client, topic, 0, step.record)
				v.compare(fmt.Sprintf("SELECT %s FROM %s WHERE id = 0", step.columns, topic))
			}
			_, err := v.admin.DeleteTopic(t.Context(), topic)
			v.must(err)
			v.client.PurgeTopicsFromClient(topic)
			v.topic(topic, configs, `0 => {"other":true}`)
			v.expect("SELECT * FROM "+topic, "true")
		}
	}
}

func TestGrowthOfAStatementOnAKeptTableIsFlat(t *testing.T) {
	n := nodeOf(t, gregortest.Start(t)) // not in parallel, since it counts allocations
	var allocations []float64
	for _, keys := range []int{2000, 20_000} {
		v, topic := n.viewer(64<<20), fmt.Sprint("t", keys)
		n.topic(topic, compacted, accounts(keys, 1, 5)...)
		lookup := "SELECT v FROM " + topic + " WHERE id = 7 AND pad = 'xxxxx'" // each decoded row allocates its text
		v.expect(lookup, "1")
		n.produce(n.client, topic, 0, accounts(10, 2, 5)...)
		requests, fetched := v.requests.Load(), v.fetchedBytes.Load()
		v.expect("SELECT sum(v) FROM "+topic, fmt.Sprint(keys+10))
		if requests, fetched = v.requests.Load()-requests, v.fetchedBytes.Load()-fetched; requests > 2 || fetched > 2000 {
			t.Errorf("with %d keys, a statement has sent %d requests, and fetched %d bytes", keys, requests, fetched)
		}
		allocations = append(allocations, testing.AllocsPerRun(10, func() { v.expect(lookup, "2") }))
	}
	if allocations[1] > 2*allocations[0] {
		t.Errorf("a lookup makes %v allocations", allocations)
	}
}
