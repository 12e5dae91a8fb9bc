package redrive

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// request describes a replay of the records of a topic for which selects holds, or of all.
type request struct {
	from, to string
	accept   []Risk
	rate     float64
	selects  func(*browse.Record) bool
}

// newReplay returns what a node makes of a request.
func (q *queue) newReplay(asked request) *Replay {
	topics, err := q.brokers.FreshTopics(q.Context(), asked.from)
	q.check(err)
	source := browse.NewSource(q.client, topics[0], time.Minute)
	return &Replay{Client: q.client, Observer: q.client, Timeout: time.Minute, Topic: topics[0], Source: source, Request: asked.to, To: asked.to,
		Accept: asked.accept, Rate: asked.rate, Permit: func(_, _ string) error { return nil },
		Select: func(r admin.Range, visit func(*browse.Record) error) error {
			return source.Scan(q.Context(), r.Partition, r.From, r.To, func(record *browse.Record) error {
				if asked.selects != nil && !asked.selects(record) {
					return nil
				}
				return visit(record)
			})
		}}
}

// count returns a cursor, and the reasons for the records that it leaves out.
func (q *queue) count(asked request) (c *Cursor, leftOut string) {
	r, ends := q.newReplay(asked), q.ends(asked.from)
	var ranges []admin.Range
	for _, p := range r.Topic.Partitions {
		tp := admin.TopicPartition{Topic: asked.from, Partition: p.Partition}
		ranges = append(ranges, admin.Range{TopicPartition: tp, To: *ends.Known(asked.from, p.Partition)})
	}
	c = r.NewCursor(time.Now())
	q.check(r.Count(q.Context(), c, ranges))
	return c, fmt.Sprint(r.LeftOut)
}

// step sends the text of a cursor to a node that knows nothing else.
func (q *queue) step(asked request, c *Cursor) *Cursor {
	r := q.newReplay(asked)
	next, err := r.ParseCursor(c.String())
	q.check(err)
	q.check(r.Step(q.Context(), next))
	return next
}

// finish sends each step twice, as if its first answer had been lost.
func (q *queue) finish(asked request, c *Cursor) (sent int64) {
	for !c.IsFinished() {
		q.step(asked, c)
		c = q.step(asked, c)
	}
	return c.Sent
}

func (q *queue) expectNames(topic string, after admin.Offsets, want ...string) {
	q.Helper()
	if got := q.namesAfter(after, topic); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		q.Fatalf("%s got %q, want %q", topic, got, want)
	}
}

// connectLetterOf returns the dead letter that a sink writes for a record.
func connectLetterOf(r *kgo.Record) *kgo.Record {
	letter := &kgo.Record{Topic: "failed", Key: r.Key, Value: r.Value, Headers: slices.Clone(r.Headers)}
	for _, h := range [][2]string{{"topic", r.Topic}, {"partition", fmt.Sprint(r.Partition)}, {"offset", fmt.Sprint(r.Offset)}} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: connectPrefix + h[0], Value: []byte(h[1])})
	}
	return letter
}

func TestRepeatedStepsSendEachCountedRecordOnceAndInOrder(t *testing.T) {
	q, random := newQueue(t), rand.New(rand.NewPCG(1, 2))
	q.create("from", 3)
	q.create("to", 2, "max.message.bytes=20000")
	var records []*kgo.Record
	var want []string
	for i := range 600 {
		r := &kgo.Record{Topic: "from", Partition: int32(i / 200), Key: fmt.Append(nil, random.IntN(9)), Value: fmt.Appendf(nil, "%04d", i)}
		if i%150 == 7 { // the destination refuses it
			for range 30_000 {
				r.Value = append(r.Value, byte(random.Uint32()))
			}
		} else if i%3 != 0 {
			want = append(want, string(r.Value))
		}
		records = append(records, r)
	}
	q.produce(records...)
	open := q.connect(kgo.TransactionalID("open"))
	q.check(open.BeginTransaction())
	q.check(open.ProduceSync(q.Context(), newJobRecord("from", 0, "0001", 0)).FirstErr())
	q.produce(&kgo.Record{Topic: "from", Key: []byte("after"), Value: []byte("0601")})
	want = append(want, "0601")
	asked := request{from: "from", to: "to", selects: func(r *browse.Record) bool {
		n, _ := strconv.Atoi(string(r.Value[:4]))
		return n%3 != 0
	}}
	c, _ := q.count(asked)
	q.check(open.EndTransaction(q.Context(), kgo.TryCommit))
	q.produce(newJobRecord("from", 1, "0002", 0))
	q.deny(kadm.OpRead, "to")
	for !c.IsFinished() {
		for range random.IntN(2) {
			q.step(asked, c)
		}
		c = q.step(asked, c)
	}
	_, err := q.kadm.DeleteACLs(q.Context(), kadm.NewACLs().Topics("to").ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpRead).Deny("User:*").DenyHosts("*"))
	q.check(err)
	var got []string
	lastOfKey := map[string]string{}
	for _, r := range q.read("to", nil) {
		if got = append(got, string(r.Value)); lastOfKey[string(r.Key)] > string(r.Value) {
			t.Errorf("%s follows %s", r.Value, lastOfKey[string(r.Key)])
		}
		lastOfKey[string(r.Key)] = string(r.Value)
	}
	if slices.Sort(got); !slices.Equal(got, want) || c.Sent != int64(len(want)) || c.Planned != c.Sent+4 {
		t.Errorf("planned %d, sent %d; got %q, want %q", c.Planned, c.Sent, got, want)
	}
}

func TestOldCursorLooksForItsRecords(t *testing.T) {
	q := newQueue(t)
	q.create("from", 1)
	q.create("to", 1)
	q.produce(newJobRecord("from", 0, "a", 0))
	asked := request{from: "from", to: "to"}
	for _, isDenied := range []bool{false, true} {
		before := q.ends("to")
		c, _ := q.count(asked)
		c = q.step(asked, c)
		q.step(asked, c)
		c.written, c.current.intent.batches[0].from = c.written.Add(-2*producerMemory), *before.Known("to", 0)
		allow := func() {}
		if isDenied {
			allow = q.deny(kadm.OpRead, "to")
		}
		if c = q.step(asked, c); !c.IsFinished() || (c.Sent == 0) != isDenied {
			t.Errorf("denied: %v, sent: %d", isDenied, c.Sent)
		}
		allow()
		q.expectNames("to", before, "a gregor.replayed-from=from/0/0")
	}
}

func TestReplayHasTheGuardsOfARedrive(t *testing.T) {
	q := newQueue(t)
	q.create("orders", 2)
	q.create("prices", 1, "cleanup.policy=compact")
	q.create("failed", 1)
	trace := []kgo.RecordHeader{{Key: "trace", Value: []byte("7")}}
	sound := &kgo.Record{Topic: "orders", Partition: 1, Key: []byte("k"), Value: []byte("sound"), Headers: trace}
	aborted := &kgo.Record{Topic: "orders", Key: []byte("k"), Value: []byte("aborted")}
	price := &kgo.Record{Topic: "prices", Key: []byte("tea"), Value: []byte("old")}
	q.produce(sound, price)
	q.produceAborted(aborted)
	bare := &kgo.Record{Topic: "failed", Value: []byte("bare"), Headers: []kgo.RecordHeader{{Key: streamsPrefix + "topic", Value: []byte("orders")}}}
	q.produce(connectLetterOf(price), connectLetterOf(sound), connectLetterOf(aborted), connectLetterOf(sound), bare)

	asked, before := request{from: "failed"}, q.ends("orders", "prices")
	c, leftOut := q.count(asked)
	for _, reason := range []string{"compacted", "aborted", "repeats", "no-headers"} {
		if !strings.Contains(leftOut, reason) {
			t.Errorf("%q is missing from %s", reason, leftOut)
		}
	}
	q.finish(asked, c)
	q.expectNames("orders", before, "sound trace=7")
	q.expectNames("prices", before)
	if returned := q.read("orders", &before)[0]; returned.Partition != 1 {
		t.Errorf("the record is in partition %d", returned.Partition)
	}

	// Without the right to read the origins, their copies are enough.
	asked.accept, before = []Risk{Compacted, NoHeaders}, q.ends("orders", "prices")
	asked.selects = func(r *browse.Record) bool { return string(r.Value) != "aborted" }
	allow := q.deny(kadm.OpRead, "orders")
	c, _ = q.count(asked)
	q.finish(asked, c)
	allow()
	q.expectNames("orders", before, "sound trace=7", "bare")
	q.expectNames("prices", before, "old")
}

func TestReplayAndRedriveShareTheProgressOfAGroup(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	q.create("staging", 1)
	for _, name := range []string{"a", "b", "c", "d"} {
		q.produce(newJobRecord("jobs", 0, name, 0))
	}
	q.reject(4, "jobs")
	before := q.ends("jobs", "staging")
	asked := request{from: "dlq.jobs", selects: func(r *browse.Record) bool { return strings.ContainsAny(string(r.Value), "ac") }}
	c, _ := q.count(asked)
	if sent := q.finish(asked, c); sent != 2 {
		t.Errorf("sent %d", sent)
	}
	q.expectNames("jobs", before, "a", "c")
	if c, leftOut := q.count(asked); c.Planned != 0 || !strings.Contains(leftOut, "earlier redrive") {
		t.Errorf("planned %d again; left out: %s", c.Planned, leftOut)
	}
	elsewhere := request{from: "dlq.jobs", to: "staging"}
	c, _ = q.count(elsewhere)
	q.finish(elsewhere, c)
	q.expectNames("staging", before, "a", "b", "c", "d")
	q.expect(q.redrive(Options{}, "jobs"), "b,d", 0)
}

func TestCursorWorksOnlyForItsRequest(t *testing.T) {
	q := newQueue(t)
	q.create("from", 2)
	q.create("to", 1)
	q.produce(newJobRecord("from", 0, "a", 0), newJobRecord("from", 1, "b", 0))
	asked := request{from: "from", to: "to"}
	c, _ := q.count(asked)
	text := q.step(asked, c).String()
	for _, other := range []request{{from: "from"}, {from: "to", to: "to"}} {
		if _, err := q.newReplay(other).ParseCursor(text); !errors.Is(err, ErrCursor) {
			t.Errorf("%+v: %v", other, err)
		}
	}
	r := q.newReplay(asked)
	for _, damaged := range []string{"", "?", text[:20], text[:len(text)-2], text + "AA"} {
		if _, err := r.ParseCursor(damaged); !errors.Is(err, ErrCursor) {
			t.Errorf("%q: %v", damaged, err)
		}
	}
}
