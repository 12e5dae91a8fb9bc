package streams_test

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// deployLog keeps the log of an instance.
type deployLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *deployLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *deployLog) logger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(io.MultiWriter(l, t.Output()), nil))
}

var storeWarning = regexp.MustCompile(`level=WARN msg="a (?:store|table) .* store=(\S+)`)

// warnedStores returns the stores that a deploy has warned of.
func (l *deployLog) warnedStores() (names []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, match := range storeWarning.FindAllStringSubmatch(l.text.String(), -1) {
		names = append(names, match[1])
	}
	return names
}

func rowsIn[V any](r *instance, store streams.KVStore[string, V], show func(V) string) (map[string]string, error) {
	rows := map[string]string{}
	err := store.QueryLocal(r.app, func(key string, v V) bool {
		rows[key] = show(v)
		return true
	})
	return rows, err
}

// wantCount runs an instance until it has committed all input, and checks the count of the key "a" and the warnings.
func (c *cluster) wantCount(config streams.Config, build func(*streams.Builder), store string, want int64, warned ...string) {
	c.t.Helper()
	var log deployLog
	config.Logger = log.logger(c.t)
	r := c.run(config, build)
	defer r.close()
	c.waitUntilCommitted(r)
	if got, _, err := counts(store).Query(r.app, "a"); got != want || err != nil {
		c.t.Fatalf("%s has %d, want %d: %v", store, got, want, err)
	}
	if got := log.warnedStores(); !slices.Equal(got, warned) {
		c.t.Fatalf("got warnings of %v, want %v", got, warned)
	}
}

func (c *cluster) loseOffsets() { c.check(c.admin.DeleteGroup(c.t.Context(), "app")) }

func (c *cluster) setOffset(topic string, offset int64) {
	c.check(nil, c.admin.CommitAllOffsets(c.t.Context(), "app", kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}))
}

func countIn(stores ...string) func(*streams.Builder) {
	return func(b *streams.Builder) {
		for _, name := range stores {
			stream(b, "in").GroupByKey().Count(counts(name))
		}
	}
}

func bothGuarantees(t *testing.T, test func(t *testing.T, config streams.Config)) {
	t.Parallel()
	for _, once := range []bool{false, true} {
		t.Run(fmt.Sprint("ExactlyOnce=", once), func(t *testing.T) {
			t.Parallel()
			protocol := map[bool]streams.GroupProtocol{false: streams.ClassicProtocol, true: streams.StreamsProtocol}[once]
			test(t, streams.Config{AtLeastOnce: !once, GroupProtocol: protocol, CommitInterval: ms(20)})
		})
	}
}

func TestCountsGoOnAfterTheOffsetsHaveExpired(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startCluster(t, map[string]int32{"in": 3})
		build := func(b *streams.Builder) {
			streams.GroupBy(stream(b, "in"), func(_, _ string) string { return "a" }).Count(counts("n"))
		}
		c.sendKeys("abcdefghij")
		c.wantCount(config, build, "n", 10)
		c.loseOffsets()
		c.sendKeys("abcd")
		instances := []*instance{c.run(config, build), c.run(config, build)}
		for _, r := range instances {
			r.waitUntilRunning()
		}
		for _, r := range instances {
			r.close()
		}
		c.wantCount(config, build, "n", 14)
		c.loseOffsets()
		c.wantCount(config, build, "n", 14)
	})
}

func TestStartOverBesideOldRepartitionedRecordsIsRefused(t *testing.T) {
	t.Parallel()
	count := func(b *streams.Builder) { stream(b, "in").Repartition().GroupByKey().Count(counts("n")) }
	forward := func(b *streams.Builder) { stream(b, "in").Repartition().To(topicOf("out")) }
	for name, before := range map[string]func(*streams.Builder){"new store": forward, "deleted changelog": count} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCluster(t, map[string]int32{"in": 1, "out": 1})
			config := streams.Config{CommitInterval: ms(20), RepartitionPurgeInterval: -1}
			c.sendKeys("aaa")
			c.runToEnd(config, before)
			c.loseOffsets()
			c.check(c.admin.DeleteTopics(t.Context(), "app-n-changelog"))
			c.run(config, count).wantFailure("could get input twice")
			config.AllowStateChanges = []string{"n"}
			c.wantCount(config, count, "n", 6)
		})
	}
}

func TestPositionsAreExactAfterAKill(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"lines": 2, "memory": 1, "disk": 1}, gregortest.With("group.min.session.timeout.ms", "1000"),
		gregortest.With("transaction.abort.timed.out.transaction.cleanup.interval.ms", "500"))
	victim := startProcess(t, exactlyOnceEnv+"=1", brokerEnv+"="+c.addr, stateDirEnv+"="+t.TempDir())
	sent := 0
	waitUntil(t, "results", func() bool {
		for range 20 {
			c.send("lines", fmt.Sprint(sent), string(rune('a'+sent%5)), int64(sent))
			sent++
		}
		c.flush()
		ends, err := c.admin.ListCommittedOffsets(t.Context(), "disk")
		end, _ := ends.Lookup("disk", 0)
		return err == nil && end.Offset > 200
	})
	victim.Kill()
	waitUntil(t, "an empty group", func() bool {
		deleted, err := c.admin.DeleteGroup(t.Context(), "app")
		return err == nil && deleted.Err == nil
	})
	survivor := c.run(streams.Config{StateDir: t.TempDir()}, countOnce)
	for _, topic := range []string{"memory", "disk"} {
		c.wantCounts(topic, sent/5)
	}
	survivor.wantState("on-disk", int64(sent/5))
}

func TestPositionsYieldToResets(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		c.sendKeys("aaa")
		c.wantCount(config, countIn("n"), "n", 3)
		c.setOffset("in", 2)
		c.wantCount(config, countIn("n"), "n", 4)

		// An earlier release's reset does not know the positions' topic.
		c.check(c.admin.DeleteTopics(t.Context(), "app-n-changelog", "app-gregor-manifest-changelog"))
		c.loseOffsets()
		c.wantCount(config, countIn("n"), "n", 3)
	})
}

func TestPositionsBehindTheChangelogAreNotUsed(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		c.sendKeys("aaa")
		c.wantCount(config, countIn("n"), "n", 3)
		c.sendKeys("a") // an earlier release counts this one
		c.sendNow("app-n-changelog", "a", "\x00\x00\x00\x00\x00\x00\x00\x04")
		c.loseOffsets()
		c.run(config, countIn("n")).wantFailure("n: the group's offsets", `"gregor group reset app --create --offsets in:0=3"`)
	})
}

func TestStaleStoreIsRefusedAfterARollback(t *testing.T) {
	bothGuarantees(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		allowing := func(names ...string) streams.Config {
			allows := config
			allows.AllowStateChanges = names
			return allows
		}
		c.sendKeys("aaaaa")
		c.wantCount(config, countIn("totals"), "totals", 5)
		c.wantCount(allowing("totals"), countIn("sums"), "sums", 0, "sums")
		c.wantCount(config, countIn("totals"), "totals", 5) // it has missed nothing
		c.sendKeys("aaaaa")
		c.wantCount(allowing("totals"), countIn("sums"), "sums", 5)
		c.run(allowing("sums"), countIn("totals")).wantFailure("totals: the store is stale", "gregor topic delete app-totals-changelog")
		c.setOffset("in", 2)
		c.run(allowing("sums"), countIn("totals")).wantFailure("totals: the group's offsets were set back", "--offsets in:0=5")
		c.setOffset("in", 5)
		c.wantCount(allowing("sums"), countIn("totals"), "totals", 10)
	})
}

// joinWith counts the records of "in" that have a row in a table.
func joinWith(topic, store string, forwards bool) func(*streams.Builder) {
	return func(b *streams.Builder) {
		rows := table(b, topic, kv(store))
		streams.JoinStreamTable(stream(b, "in"), rows, first).GroupByKey().Count(counts("n"))
		if forwards {
			rows.ToStream().To(topicOf("out"))
		}
	}
}

func TestTableOfAnotherTopicIsRefused(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "customers", "customers2")
	c.send("customers", "a", "row", 1)
	c.sendKeys("a")
	c.wantCount(streams.Config{}, joinWith("customers", "rows", false), "n", 1)
	c.run(streams.Config{}, joinWith("customers2", "rows", false)).wantFailure("rows: the table has rows from customers,")
	c.sendKeys("a")
	c.wantCount(streams.Config{AllowStateChanges: []string{"rows"}}, joinWith("customers2", "rows2", false), "n", 1, "n", "n")
}

func TestNewTableIsFilledFromItsStart(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t, "customers")
		c.send("customers", "a", "row", 1)
		c.flush()
		old := c.run(config, func(b *streams.Builder) { stream(b, "customers").To(topicOf("out")) })
		c.waitUntilCommitted(old)
		c.sendKeys("a")
		c.run(config, joinWith("customers", "rows", true)).wantFailure("rows: the table lacks", "--offsets customers:0=0")

		config.StateDir = t.TempDir()
		r := c.run(config, joinWith("customers", "rows", false))
		time.Sleep(ms(200)) // it has to wait for the old version
		old.close()
		c.waitUntilCommitted(r)
		got, err := rowsIn(r, counts("n"), func(n int64) string { return fmt.Sprint(n) })
		if !maps.Equal(got, map[string]string{"a": "1"}) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}
