package streams_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

func TestStaleStoreIsRefusedAfterAVersionWithoutStores(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c, allowing := startInOut(t), config
		allowing.AllowStateChanges = []string{"n"}
		stateless := func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) }
		c.sendKeys("aa")
		c.wantCount(config, countIn("n"), "n", 2)
		c.runToEnd(allowing, stateless)
		c.wantCount(config, countIn("n"), "n", 2) // it has missed nothing
		c.sendKeys("aa")
		c.runToEnd(allowing, stateless)
		c.run(config, countIn("n")).wantFailure("n: the store is stale")
	})
}

func TestTableThatCanBeReadAgainMayGo(t *testing.T) {
	t.Parallel()
	c, config := startInOut(t, "customers", "empty"), streams.Config{}
	c.send("customers", "a", "row", time.Now().Add(10*time.Minute).UnixMilli()) // later than the lookups, as after a reload
	c.flush()
	c.runToEnd(config, joinWith("customers", "rows", false))
	for i, name := range []string{"rows", "renamed", "rows"} {
		c.sendKeys("a")
		c.wantCount(config, joinWith("customers", name, false), "n", int64(i+1))
	}
	c.wantCount(config, countIn("n"), "n", 3, "n") // its rows were computed with the table
	c.runToEnd(config, joinWith("empty", "none", false))
	c.wantCount(config, countIn("n"), "n", 3)
	c.runToEnd(config, joinWith("customers", "rows", false))
	c.trim("customers", 1)
	c.run(config, countIn("n")).wantFailure("rows: the topology no longer has")
}

// Each version has another repartition topic.
func TestStopUnderTrafficDrainsRepartitionTopics(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"payments": 2, "limits": 2, "out": 1})
		c.send("limits", "ann", "5", 1)
		c.keepBusy("ann", "payments", "payments", "limits")
		config.StopTimeout = time.Minute
		for version := range 4 {
			before := c.recordsIn("out")
			r := c.run(config, func(b *streams.Builder) {
				rekeyed, name := streams.SelectKey(stream(b, "payments"), value), streams.WithName(fmt.Sprint("v", version))
				streams.JoinStreamTable(rekeyed, table(b, "limits", kv("limits")), first, name).To(topicOf("out"))
			})
			waitUntil(t, fmt.Sprint("the results of version ", version), func() bool {
				if r.app.State() == streams.StateFailed {
					t.Fatal(r.wantFailure())
				}
				return c.recordsIn("out") > before+60
			})
			r.close()
		}
	})
}

// The transaction of a crashed instance stays open, and its record then is still unprocessed.
func TestNextVersionWaitsForPendingOffsets(t *testing.T) {
	for _, isCommitted := range []bool{true, false} {
		t.Run(fmt.Sprint("committed=", isCommitted), func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"in": 1, "out": 1})
			c.runToEnd(streams.Config{}, func(b *streams.Builder) { stream(b, "in").Repartition().To(topicOf("out")) })
			c.sendNow(generatedTopic(1), "k", "processed")
			commit := c.commitInTransaction(generatedTopic(1), 1)
			r := c.run(streams.Config{}, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
			if !isCommitted {
				r.wantFailure("still has records")
				return
			}
			time.Sleep(ms(300)) // gives a start that does not wait the chance to fail
			commit()
			c.sendNow("in", "k", "next")
			c.waitForTable("out", map[string]string{"k": "next"})
		})
	}
}

// commitInTransaction adds the app's offset of a topic's first partition to a new transaction, which commit ends.
func (c *cluster) commitInTransaction(topic string, offset int64) (commit func()) {
	ctx, id := c.t.Context(), "last-version"
	start := kmsg.NewPtrInitProducerIDRequest()
	start.TransactionalID, start.TransactionTimeoutMillis = &id, 60_000
	producer, err := start.RequestWith(ctx, c.client)
	c.check(nil, err)
	c.check(nil, kerr.ErrorForCode(producer.ErrorCode))

	topics, err := c.admin.ListTopics(ctx, topic)
	c.check(nil, err)
	offsets := kmsg.NewPtrTxnOffsetCommitRequest()
	offsets.TransactionalID, offsets.ProducerID, offsets.ProducerEpoch, offsets.Group = id, producer.ProducerID, producer.ProducerEpoch, "app"
	offsets.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, TopicID: topics[topic].ID,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	added, err := offsets.RequestWith(ctx, c.client)
	c.check(nil, err)
	c.check(nil, kerr.ErrorForCode(added.Topics[0].Partitions[0].ErrorCode))

	return func() {
		end := kmsg.NewPtrEndTxnRequest()
		end.TransactionalID, end.ProducerID, end.ProducerEpoch, end.Commit = id, producer.ProducerID, producer.ProducerEpoch, true
		ended, err := end.RequestWith(ctx, c.client)
		c.check(nil, err)
		c.check(nil, kerr.ErrorForCode(ended.ErrorCode))
	}
}

func TestOffsetIsCommittedIfItsPositionIsDenied(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1},
		gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		gregortest.With("allow.everyone.if.no.acl.found", "true"))
	c.sendKeys("a")
	var log deployLog
	r := c.run(streams.Config{Logger: log.logger(t)}, func(b *streams.Builder) {
		stream(b, "in").Filter(func(key, _ string) bool { return key == "a" }).GroupByKey().Count(counts("n"))
	})
	c.waitUntilCommitted(r)
	c.check(c.admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("app-gregor-positions-changelog").Allow("User:*").AllowHosts("*").
		Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)))
	c.sendKeys("b")
	c.wantOffset(2)
	if !log.has("positions of the stores are not kept") {
		t.Error("the app has not warned")
	}
}

func TestOffsetIsCommittedIfItsOnlyResultIsRejected(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1})
	c.check(c.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": s("compact")}, "out"))
	c.check(c.client.ProduceSync(t.Context(), &kgo.Record{Topic: "in", Value: []byte("no key")}).First())
	skip := streams.ErrorHandlers{OnEncode: func(*streams.RecordError) streams.ErrorAction { return streams.Skip }}
	c.run(streams.Config{Errors: skip}, func(b *streams.Builder) { stream(b, "in").To(topicOf("out")) })
	c.wantOffset(1)
}

// wantOffset asks the broker, and not the app.
func (c *cluster) wantOffset(want int64) {
	c.t.Helper()
	waitUntil(c.t, fmt.Sprint("the commit of offset ", want), func() bool {
		commits, _ := c.admin.FetchOffsets(c.t.Context(), "app")
		return commits["in"][0].At == want
	})
}

// The new version starts in a quiet moment, and the old one then gets more input.
func TestGuardsHoldWhileVersionsOverlap(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c, allowing := startInOut(t), config
		allowing.AllowStateChanges = []string{"n"}
		through := func(name string, stores ...string) func(*streams.Builder) {
			return func(b *streams.Builder) {
				stream(b, "in").Repartition(streams.WithName(name)).To(topicOf("out"))
				countIn(stores...)(b)
			}
		}
		replace := func(old *instance, build func(*streams.Builder), key string) *instance {
			c.waitUntilCommitted(old)
			next := c.run(config, build)
			time.Sleep(ms(700)) // for its first check
			c.sendKeys(key)
			c.waitUntilCommitted(old)
			old.close()
			return next
		}
		c.sendKeys("a")
		renamed := replace(c.run(config, through("first", "n")), through("second", "n"), "b")
		c.sendKeys("c")
		c.waitForTable("out", map[string]string{"a": "v", "b": "v", "c": "v"})
		renamed.close()
		replace(c.run(allowing, through("second")), through("second", "n"), "d").wantFailure("n: the store is stale")
	})
}
