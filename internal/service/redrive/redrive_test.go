package redrive

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/test/harness"
)

func TestProgressOutlastsTheRetentionOfOffsets(t *testing.T) {
	q := newQueue(t, gregortest.With("offsets.retention.check.interval.ms", "10"))
	q.create("jobs", 1)
	q.produce(newJobRecord("jobs", 0, "old", 0), newJobRecord("jobs", 0, "new", 0))
	q.reject(2, "jobs")
	// An earlier release has returned the first letter. Requests of version 4 can ask for a short retention.
	q.commitBriefly("workers-redrive", "dlq.jobs", 1)
	q.commitBriefly("readers", "dlq.jobs", 1)
	q.commitBriefly("other-redrive", "jobs", 1)
	harness.Eventually(t, "the other groups' offsets have expired", func() bool {
		groups, err := q.kadm.ListGroups(t.Context())
		q.check(err)
		return !slices.Contains(groups.Groups(), "readers") && !slices.Contains(groups.Groups(), "other-redrive")
	})
	q.expect(q.redrive(Options{}, "jobs"), "new", 0)
	q.expect(q.redrive(Options{}, "jobs"), "", 0)
}

func TestCopiesAreReturnedAsTheyWereWritten(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	refund := newJobRecord("jobs", 0, "bad", 0)
	refund.Key = []byte{}
	refund.Headers = []kgo.RecordHeader{{Key: "op", Value: []byte("refund")}, {Key: "op"}, {Key: kafka.DeadLetterTopic, Value: []byte{0xff}}}
	empty := &kgo.Record{Topic: "jobs"}
	q.produce(refund, empty)
	q.produceAborted(newJobRecord("jobs", 0, "aborted", 0))
	q.reject(3, "jobs")
	q.trim("jobs")
	if got := q.redrive(Options{}, "jobs"); got.err != nil || got.Skipped != 1 || !strings.Contains(got.notices, "was aborted") {
		t.Fatalf("%+v", got)
	}
	got := q.read("jobs", nil)
	for i, want := range []*kgo.Record{refund, empty} {
		if len(got) != 2 || !reflect.DeepEqual([]any{got[i].Key, got[i].Value, got[i].Headers}, []any{want.Key, want.Value, want.Headers}) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

// plainLetter is a dead letter as Kafka writes it.
func plainLetter(topic string, offset int, value string) *kgo.Record {
	r := kgo.StringRecord(value)
	r.Topic = "dlq.jobs"
	for name, value := range map[string]any{"group": "workers", "topic": topic, "partition": 0, "offset": offset} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: fmt.Append(nil, value)})
	}
	return r
}

func TestLettersOfKafkaNeedTheirRecords(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	q.produce(newJobRecord("jobs", 0, "gone", 0))
	q.work(1, kgo.AckAccept, "jobs")
	q.trim("jobs")
	there := newJobRecord("jobs", 0, "there", 0)
	there.Headers = []kgo.RecordHeader{{Key: "op", Value: []byte("refund")}}
	q.produce(there)
	q.produceAborted(newJobRecord("jobs", 0, "aborted", 0))
	q.produce(plainLetter("jobs", 0, "gone"), plainLetter("jobs", 1, "there"), plainLetter("jobs", 2, "aborted"), plainLetter("other", 0, "forged"))
	q.expect(q.redrive(Options{DryRun: true}, "jobs"), "", 2)
	q.expect(q.redrive(Options{}, "jobs"), "there op=refund", 2, "--accept no-headers", "offset 2 of dlq.jobs-0: the transaction", `topic "other"`)
	q.expect(q.redrive(Options{Accept: []Risk{NoHeaders}}, "jobs"), "gone", 1)
	q.expect(q.redrive(Options{Skip: []Place{{0, 3}}}, "jobs"), "", 0, "skipping offset 3")
	if got := q.redrive(Options{}, "jobs"); got.notices != "" || got.records != nil {
		t.Errorf("%+v", got)
	}
}

func TestCompactedTopicNeedsConsent(t *testing.T) {
	q := newQueue(t)
	q.create("lamps", 1, "cleanup.policy=compact")
	q.produce(&kgo.Record{Topic: "lamps", Key: []byte("lamp"), Value: []byte("bad20")})
	q.reject(1, "lamps")
	q.expect(q.redrive(Options{}, "lamps"), "", 1, "--accept compacted")
	q.expect(q.redrive(Options{Accept: []Risk{Compacted}}, "lamps"), "bad20", 0)
}

func TestDivertedRecordsAreKept(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	q.produce(newJobRecord("jobs", 0, "no schema", 0), &kgo.Record{Topic: "jobs"})
	q.reject(2, "jobs")
	q.create("jobs.dlq", 1, "errors.deadletterqueue.group.enable=true")
	q.set(admin.TopicResource("jobs"), "schema.validation.on.error=dead-letter", "confluent.value.schema.validation=true")
	if got := q.redrive(Options{}, "jobs"); got.err != nil || got.Returned != 1 || got.Kept != 1 || len(got.records) != 1 {
		t.Fatalf("%+v", got)
	}
	q.set(admin.TopicResource("jobs"), "confluent.value.schema.validation=false")
	q.expect(q.redrive(Options{}, "jobs"), "no schema", 0)
}

func TestLettersWaitForARecreatedTopic(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 3)
	q.produce(newJobRecord("jobs", 2, "job", 0))
	q.reject(1, "jobs")
	_, err := q.kadm.DeleteTopic(t.Context(), "jobs")
	q.check(err)
	q.create("jobs", 1)
	harness.Eventually(t, "the group has forgotten the topic", func() bool {
		g, err := q.brokers.Groups.Describe(t.Context(), "workers")
		return err == nil && len(g.Offsets) == 0
	})
	q.expect(q.redrive(Options{}, "jobs"), "", 1, "start its workers")
	q.produce(newJobRecord("jobs", 0, "first", 0))
	q.work(1, kgo.AckAccept, "jobs")
	q.expect(q.redrive(Options{}, "jobs"), "job", 0)
}

func TestTwinsAreFolded(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	q.produce(newJobRecord("jobs", 0, "job", 0))
	q.reject(1, "jobs")
	writeTwin := func() {
		first := q.read("dlq.jobs", nil)[0]
		q.produce(&kgo.Record{Topic: first.Topic, Value: first.Value, Headers: first.Headers})
	}
	writeTwin()
	q.expect(q.redrive(Options{}, "jobs"), "job", 0, "offset 1 of dlq.jobs-0: it repeats offset 0")
	writeTwin()
	q.expect(q.redrive(Options{}, "jobs"), "", 0, "offset 2 of dlq.jobs-0: it repeats offset 0")
}

func TestEarlierPermissionsSuffice(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1, "max.message.bytes=10000000")
	large := newJobRecord("jobs", 0, "large", 1_500_000)
	large.Key = []byte("k")
	q.produce(large)
	q.reject(1, "jobs")
	q.deny(kadm.OpDescribeConfigs, "jobs")
	q.expect(q.redrive(Options{}, "jobs"), "large", 0, "not checked whether topic jobs is compacted")
}

func TestManyKeptLettersStopTheRun(t *testing.T) {
	q := newQueue(t)
	q.create("jobs", 1)
	q.produce(newJobRecord("jobs", 0, "first", 0))
	q.work(1, kgo.AckAccept, "jobs")
	var letters []*kgo.Record
	const n = 4 * maxKeptSpans
	for i := range n {
		letters = append(letters, plainLetter("jobs", i+1, fmt.Sprint(i)), plainLetter("other", i, "x"))
	}
	q.produce(letters...)
	o := Options{Accept: []Risk{NoHeaders}}
	first := q.redrive(o, "jobs")
	o.SkipKept = true
	second := q.redrive(o, "jobs")
	all := slices.Concat(first.records, second.records)
	slices.Sort(all)
	if first.err != errTooManyKept || second.err != nil || second.Skipped != n || len(all) != n || len(slices.Compact(all)) != n {
		t.Errorf("%v, then %v with %d skipped; %d records", first.err, second.err, second.Skipped, len(all))
	}
}

func TestPositionsSurviveTheirEncoding(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		p, model := &position{next: 100}, map[int64]bool{}
		for range 30 {
			from := random.Int64N(90)
			to, adds := from+1+random.Int64N(9), random.IntN(2) == 0
			if adds {
				p.kept.add(from, to)
			} else {
				p.kept.remove(from, to)
			}
			for offset := from; offset < to; offset++ {
				model[offset] = adds
			}
		}
		for offset := range int64(100) {
			if p.kept.has(offset) != model[offset] {
				t.Fatalf("%v is wrong at %d", p.kept, offset)
			}
		}
		p.intent = intent{kafka.Producer{ID: random.Int64()}, []intendedBatch{{target{random.Uint64(), 7}, random.Int64(), offsets{{98, 99}}}}}
		text := p.metadata()
		if got, err := parsePosition(0, admin.Commit{Offset: 100, Metadata: &text}); err != nil || fmt.Sprint(got) != fmt.Sprint(p) {
			t.Fatalf("got %v and %v, want %v", got, err, p)
		}
		for _, bad := range []string{text[:len(text)-2], anyFormat + "2:"} {
			if _, err := parsePosition(0, admin.Commit{Metadata: &bad}); err == nil {
				t.Fatalf("%q is accepted", bad)
			}
		}
	}
}
