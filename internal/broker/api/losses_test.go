package api_test

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

// skippingClock is the real runtime with a clock that a test can put forward.
type skippingClock struct {
	loop.Runtime
	ahead atomic.Int64
}

func (c *skippingClock) Now() time.Time       { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *skippingClock) skip(d time.Duration) { c.ahead.Add(int64(d)) }

func startWithClock(t *testing.T, settings config.Static) (*host.Host, *skippingClock) {
	clock := &skippingClock{Runtime: loop.Real()}
	static := config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
	maps.Copy(static, settings)
	h, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Logger: slog.New(slog.DiscardHandler), Static: static,
		Attach: func(h *host.Host) (host.Hooks, error) {
			return host.Hooks{Opened: func() { h.Node.API.Runtime = clock }}, nil
		}})
	check(t, err)
	t.Cleanup(func() { _ = h.Close() })
	return h, clock
}

// losses returns the topic and the reason of each loss in the node's health.
func (p *peer) losses() (all []string) {
	req := &kmsg.DescribeLogDirsRequest{Version: 4}
	wire.SetTag(&req.UnknownTags, wire.HealthTag, true)
	var health wire.Health
	if !wire.Tag(&p.call(req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health) {
		p.t.Fatal("the node did not report its health")
	}
	for _, l := range health.Losses {
		if l.ClientID != "test" || l.Host != "127.0.0.1" || strings.Contains(l.Detail, "private") {
			p.t.Errorf("got %+v", l)
		}
		all = append(all, l.Topic+" "+string(l.Reason))
	}
	return all
}

func (p *peer) wantLosses(losses ...string) {
	p.t.Helper()
	if got := p.losses(); !slices.Equal(got, losses) {
		p.t.Fatalf("got %q, want %q", got, losses)
	}
}

func privateRecord(ahead time.Duration, headers ...record.Header) []byte {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(time.Now().Add(ahead).UnixMilli(), []byte("private"), []byte("private"), headers...)
	return b.Build()
}

func TestLossesNameLastingRefusals(t *testing.T) {
	h, clock := startWithClock(t, config.Static{"topic.policy.names": "[a-z]*"})
	p, alice := dial(t, h.Addresses()[0]), dial(t, h.Addresses()[1])
	logIn(t, p, alice, "alice")
	createACLs(t, p, "CLUSTER:LITERAL:kafka-cluster User:alice * DESCRIBE ALLOW", "TOPIC:LITERAL:table User:alice * DESCRIBE ALLOW")
	p.createTopic("t", 1, "max.message.bytes", "200")
	p.createTopic("table", 1, "cleanup.policy", "compact")
	p.createTopic("keyed", 2, "key.index.enable", "true")
	p.createTopic("events", 1, "key.index.enable", "true")
	keyless := batchOf(record.DefaultBatchOptions(), "private")
	stale := record.Header{Key: kafka.ExpectedOffset, Value: []byte("7")}
	for range 3 {
		p.wantLosses()
		clock.skip(20 * time.Second)
		p.produce("t", 0, privateRecord(2*time.Hour))
		p.produce("t", 0, batchOf(record.DefaultBatchOptions(), strings.Repeat("x", 200)))
		p.produce("table", 0, keyless)
		p.produce("keyed", 0, keyless)
		p.produce("keyed", 0, privateRecord(0))
		p.produce("keyed", 1, privateRecord(0))
		p.metadata(9, true, "Syslog", "a b")
		alice.produce("table", 0, keyless)
		alice.metadata(9, true, "t")

		// These lose nothing.
		p.metadata(9, false, "Absent")
		p.produce("t", 9, keyless)
		p.produce("events", 0, privateRecord(0, stale))
		p.produce("events", 0, privateRecord(0, stale, record.Header{Key: kafka.AppendGroup, Value: []byte("split:2")}))
	}
	p.wantLosses("t timestamp", "t too_large", "table no_key", "keyed no_key", "keyed partitioner", "Syslog policy", "a b name",
		"table denied", "t lookup_denied")
	alice.wantLosses("table no_key", "table denied", "t lookup_denied")
	clock.skip(2 * time.Minute)
	p.wantLosses()
}

func TestLossesNameTopicsThatAreNotCreated(t *testing.T) {
	for reason, settings := range map[string]config.Static{
		"creation_off": {"auto.create.topics.enable": "false"},
		"name":         nil, // only the controller finds the collision
	} {
		h, clock := startWithClock(t, settings)
		producer, consumer := dial(t, h.Addresses()[0]), dial(t, h.Addresses()[0])
		producer.createTopic("written_to", 1)
		consumer.fetch(fetchFrom(12, "waited_for", producer.createTopic("waited_for", 1), 0, 0))
		harness.Eventually(t, "the node warns", func() bool {
			clock.skip(10 * time.Second)
			consumer.metadata(9, true, "waited.for")
			producer.metadata(9, true, "written.to")
			return len(producer.losses()) > 0
		})
		producer.wantLosses("written.to " + reason)
	}
}

func TestLossesNameProducersThatNeverSendABatch(t *testing.T) {
	start := func(id *string) kmsg.Request {
		return &kmsg.InitProducerIDRequest{TransactionalID: id, TransactionTimeoutMillis: 1 << 30}
	}
	add := func(id string) kmsg.Request {
		topics := []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		return &kmsg.AddPartitionsToTxnRequest{TransactionalID: id, Topics: topics}
	}
	h, clock := startWithClock(t, nil)
	p, alice := dial(t, h.Addresses()[0]), dial(t, h.Addresses()[1])
	logIn(t, p, alice, "alice")
	createACLs(t, p, "CLUSTER:LITERAL:kafka-cluster User:alice * DESCRIBE ALLOW", "TRANSACTIONAL_ID:LITERAL:own User:alice * WRITE ALLOW")
	bob := dial(t, h.Addresses()[1])
	logIn(t, p, bob, "bob")
	createACLs(t, p, "CLUSTER:LITERAL:kafka-cluster User:bob * DESCRIBE ALLOW")
	p.createTopic("t", 1)
	for _, c := range []struct {
		request kmsg.Request
		want    string
	}{
		{&kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}, "t lookup_denied"},
		{&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: 1, CoordinatorKey: "private"}, " transaction_denied"},
		{start(new("private")), " transaction_denied"},
		{start(nil), " denied"},
		{start(new("own")), " transaction_timeout"},
		{add("private"), "t transaction_denied"},
		{add("own"), "t denied"},
	} {
		for range 3 {
			clock.skip(20 * time.Second)
			alice.call(c.request)
		}
		p.wantLosses(c.want)
		bob.wantLosses()
		if c.want == "t lookup_denied" { // it would tell her that the topic exists
			alice.wantLosses()
		} else {
			alice.wantLosses(c.want)
		}
		clock.skip(2 * time.Minute)
	}
}

// firstBatch returns a producer's batch with the sequence number 0. Each record has the form KEY=VALUE.
func firstBatch(producer int64, codec record.Codec, records ...string) []byte {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Codec = kafka.Producer{ID: producer}, 0, codec
	b := record.NewBuilder(options)
	for _, r := range records {
		key, value, _ := strings.Cut(r, "=")
		b.Add(time.Now().UnixMilli(), []byte(key), []byte(value), record.Header{Key: "attempt", Value: fmt.Append(nil, harness.Unique())})
	}
	return b.Build()
}

func TestLossesNameRetriesWithOtherRecords(t *testing.T) {
	h, _ := startWithClock(t, config.Static{"log.cleaner.backoff.ms": "10"})
	p, stats := dial(t, h.Addresses()[0]), &h.Node.Replicas.Stats
	original := func(topic string, producer int64, configs ...string) {
		p.createTopic(topic, 1, configs...)
		p.produce(topic, 0, firstBatch(producer, record.Uncompressed, "a=1", "b=2"))
	}
	repeat := func(topic string, producer int64, verdict *atomic.Int64, records ...string) {
		before := verdict.Load()
		if got := p.produce(topic, 0, firstBatch(producer, record.Gzip, records...)); got.ErrorCode != 0 || got.BaseOffset != 0 {
			t.Fatalf("%s: the answer is not that to a retry: %+v", topic, got)
		}
		harness.Eventually(t, "the retry to "+topic+" has its verdict", func() bool { return verdict.Load() > before })
	}
	original("t", 1)
	repeat("t", 1, &stats.TrueRetries, "a=1", "b=2")

	original("compacted", 2, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	harness.Eventually(t, "compaction has removed a record", func() bool {
		p.produce("compacted", 0, firstBatch(100+int64(harness.Unique()), record.Uncompressed, "a=3"))
		return record.Batch(p.fetch(fetchFrom(12, "compacted", kafka.TopicID{}, 0, 0)).RecordBatches).Count() == 1
	})
	repeat("compacted", 2, &stats.UnprovenRetries, "a=1", "b=2")

	original("trimmed", 3)
	p.call(&kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "trimmed", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}}}})
	repeat("trimmed", 3, &stats.UnprovenRetries, "a=1", "b=2")
	p.wantLosses()

	repeat("t", 1, &stats.FalseRetries, "a=1", "b=private")
	repeat("t", 1, &stats.FalseRetries, "a=1", "b2=")
	p.wantLosses("t false_retry")
	if got := stats.Duplicates.Load(); got != 5 {
		t.Errorf("counted %d duplicates, want 5", got)
	}
}

func TestLossesOfOwnClientsNeedNoPermissionOnTheCluster(t *testing.T) {
	h, clock := startWithClock(t, nil)
	p, shop, hr := dial(t, h.Addresses()[0]), dial(t, h.Addresses()[1]), dial(t, h.Addresses()[1])
	logIn(t, p, shop, "shop")
	logIn(t, p, hr, "hr")
	createACLs(t, p, "TOPIC:LITERAL:t User:* * WRITE ALLOW")
	p.createTopic("t", 1)
	for range 3 {
		clock.skip(20 * time.Second)
		shop.produce("t", 0, privateRecord(2*time.Hour))
		hr.produce("t", 0, privateRecord(2*time.Hour))
	}
	req := &kmsg.DescribeLogDirsRequest{Version: 4}
	want(t, "DescribeLogDirs", shop.call(req).(*kmsg.DescribeLogDirsResponse).ErrorCode, kafka.ClusterAuthorizationFailed)
	wire.SetTag(&req.UnknownTags, wire.WhoAmITag, wire.WhoAmI{Losses: true})
	var caller wire.Caller
	wire.Tag(&shop.call(req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.WhoAmITag, &caller)
	if len(caller.Losses) != 1 || caller.Losses[0].User != "shop" {
		t.Errorf("got %+v", caller.Losses)
	}
}

func TestLossesNameFailedAuthenticationsAmongAFlood(t *testing.T) {
	h, clock := startWithClock(t, nil)
	p := dial(t, h.Addresses()[0])
	logIn(t, p, dial(t, h.Addresses()[1]), "alice")
	p.createTopic("t", 1)
	for range 3 {
		clock.skip(20 * time.Second)
		for n := range 1000 {
			login := h.Node.API.NewLogin(server.Peer{RemoteHost: fmt.Sprint("host", n)}, &api.LoginOptions{CheckPassword: func(func()) {}})
			_ = login.Password(fmt.Sprint("private", n), "private")
		}
		alice := dial(t, h.Addresses()[1])
		alice.call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
		alice.call(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: []byte("\x00alice\x00private")})
		p.produce("t", 0, privateRecord(2*time.Hour))
	}
	all := h.Node.API.Losses.Lasting(clock.Now())
	text := fmt.Sprint(all)
	if len(all) != 34 || strings.Contains(text, "private") || !strings.Contains(text, "alice test 127.0.0.1 authentication") {
		t.Fatalf("got %s", text)
	}
	if last := all[len(all)-1]; last.Topic != "t" || last.Crowded {
		t.Errorf("got %+v", last)
	}
	clock.skip(2 * time.Minute)
	p.wantLosses()
}
