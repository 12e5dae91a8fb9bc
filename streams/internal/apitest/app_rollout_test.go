package streams_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
)

// countInto returns a version that counts its input in each of the stores.
func countInto(stores ...string) func(*streams.Builder) {
	return func(b *streams.Builder) {
		stream(b, "in").ForEach(func(_, _ string) {})
		for _, name := range stores {
			stream(b, "in").GroupByKey().Count(counts(name))
		}
	}
}

func (r *instance) passesProbe() bool {
	response := httptest.NewRecorder()
	r.app.ReadyHandler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	return response.Code == http.StatusOK
}

func (c *cluster) runUntilReady(config streams.Config, build func(*streams.Builder)) *instance {
	c.t.Helper()
	r := c.run(config, build)
	waitUntil(c.t, "the instance is ready", r.passesProbe)
	return r
}

const rolloutTasks = 6

func startRollout(t *testing.T, config *streams.Config) *cluster {
	config.StateDir, config.SessionTimeout = "", 4*time.Second
	return startCluster(t, map[string]int32{"in": rolloutTasks}, gregortest.With("group.min.session.timeout.ms", "1000"))
}

// feedAllTasks sends one record to each task, and waits for the commits.
func (c *cluster) feedAllTasks(instances ...*instance) {
	c.t.Helper()
	waitUntil(c.t, "all tasks run", func() bool {
		running := 0
		for _, r := range instances {
			running += len(r.app.Tasks())
		}
		return running == rolloutTasks
	})
	producer := c.manualClient()
	for n := range int32(rolloutTasks) {
		record := &kgo.Record{Topic: "in", Partition: n, Key: fmt.Append(nil, n), Value: []byte("v")}
		c.check(nil, producer.ProduceSync(c.t.Context(), record).FirstErr())
	}
	for _, r := range instances {
		c.waitUntilCommitted(r)
	}
}

const missedInput = "a store lacks input that a version without it has processed"

func TestRolloutAddsAStoreBesideTheOldVersion(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c, log := startRollout(t, &config), new(deployLog)
		config.Logger = log.logger(t)
		old := c.runUntilReady(config, countInto("n"))
		c.feedAllTasks(old)
		one := c.runUntilReady(config, countInto("n", "added"))
		if got := one.app.Tasks(); len(got) != rolloutTasks/2 {
			t.Fatalf("the new version is ready with the tasks %v", got)
		}
		two := c.runUntilReady(config, countInto("n", "added"))
		c.feedAllTasks(old, one, two)
		before := old.app.Tasks()
		one.close()
		c.feedAllTasks(old, two)
		if after := old.app.Tasks(); !slices.Equal(before, after) {
			t.Errorf("the old version had the tasks %v, and now has %v", before, after)
		}
		old.close()
		c.feedAllTasks(two)
		if log.has(missedInput) || old.app.Ready() {
			t.Errorf("a store was called incomplete: %v; a stopped instance is ready: %v", log.has(missedInput), old.app.Ready())
		}
	})
}

func TestRolloutReportsATaskThatWasBackWithTheOldVersion(t *testing.T) { returnToOldVersion(t, "n") }

func TestRolloutReportsATaskThatWasBackWithAStatelessVersion(t *testing.T) { returnToOldVersion(t) }

func returnToOldVersion(t *testing.T, oldStores ...string) {
	newVersion := countInto(append(oldStores, "added")...)
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c, log := startRollout(t, &config), new(deployLog)
		config.Logger = log.logger(t)
		old := c.runUntilReady(config, countInto(oldStores...))
		next := c.runUntilReady(config, newVersion)
		c.feedAllTasks(old, next)
		next.close()
		c.feedAllTasks(old)
		old.close()
		c.run(config, newVersion)
		waitUntil(t, "a warning", func() bool { return log.has(missedInput) })
		if !log.has("store=added") || !log.has("from=1 to=2") || log.has("store=n ") {
			t.Error("the warning names other stores or offsets")
		}
	})
}

func TestRolloutCanBeRolledBack(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startRollout(t, &config)
		old := c.runUntilReady(config, countInto("n"))
		next := c.runUntilReady(config, countInto("n", "added"))
		c.feedAllTasks(old, next)
		old.close()
		c.run(config, countInto("n")).wantFailure("added", "AllowStateChanges")
		config.AllowStateChanges = []string{"added"}
		back := c.runUntilReady(config, countInto("n"))
		next.close()
		c.feedAllTasks(back)
		if got, _, err := counts("n").Query(back.app, "0"); got != 2 || err != nil {
			t.Errorf("got the count %d: %v", got, err)
		}
	})
}

func TestRolloutIsReadyOnlyWithItsFirstTasks(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startRollout(t, &config)
		old := c.runUntilReady(config, countInto("n"))
		c.feedAllTasks(old)
		var restores sync.RWMutex
		config.OnRestoreEnd = func(streams.TaskID, int, time.Duration) {
			restores.RLock()
			defer restores.RUnlock()
		}
		var next *instance
		whileRestoring := func(cause func(), wantReady bool) {
			restores.Lock()
			defer restores.Unlock()
			cause()
			waitUntil(t, "a restore", func() bool {
				state := next.app.State()
				if next.app.Ready() != wantReady || state == streams.StateRunning && !wantReady {
					t.Fatalf("the instance is %s, and ready: %v", state, next.app.Ready())
				}
				return state == streams.StateRestoring
			})
		}
		whileRestoring(func() { next = c.run(config, countInto("n")) }, false)
		waitUntil(t, "the instance is ready", next.passesProbe)
		whileRestoring(old.close, true)
	})
}

func TestRolloutIsReadyWithoutTasksIfThereAreTooFew(t *testing.T) {
	bothProtocols(t, func(t *testing.T, config streams.Config) {
		c := startInOut(t)
		config.StateDir = ""
		c.runUntilReady(config, countInto("n"))
		c.runUntilReady(config, countInto("n"))
	})
}

func TestRolloutIsReadyIfTheLeaderNumbersTasksDifferently(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 2, "other": 2, "out": 1})
	config := streams.Config{GroupProtocol: streams.ClassicProtocol}
	c.runUntilReady(config, countInto("n"))
	c.runUntilReady(config, func(b *streams.Builder) {
		stream(b, "other").To(topicOf("out"))
		countInto("n")(b)
	})
}

func TestRolloutWaitIsReadyOnlyIfNothingCanRefuseTheStart(t *testing.T) {
	t.Parallel()
	copyOther := func(b *streams.Builder) { stream(b, "other").To(topicOf("out")) }
	for name, test := range map[string]struct {
		rest     func(*streams.Builder) // in place of copyOther
		protocol streams.GroupProtocol
		isReady  bool
	}{
		"a repartition":    {rest: func(b *streams.Builder) { stream(b, "other").Repartition().To(topicOf("out")) }, isReady: true},
		"another protocol": {rest: copyOther, protocol: streams.ClassicProtocol, isReady: true},
		"a table for lookups": {isReady: true, rest: func(b *streams.Builder) {
			streams.JoinStreamTable(stream(b, "in"), table(b, "other", kv("rows")), rowOf).To(topicOf("out"))
		}},
		"a table with results": {rest: func(b *streams.Builder) { table(b, "other", kv("rows")).ToStream().To(topicOf("out")) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, log := startInOut(t, "other"), new(deployLog)
			old := c.runUntilReady(streams.Config{}, func(b *streams.Builder) {
				countInto("n")(b)
				copyOther(b)
			})
			next := c.run(streams.Config{Logger: log.logger(t), GroupProtocol: test.protocol}, func(b *streams.Builder) {
				countInto("n")(b)
				test.rest(b)
			})
			waitUntil(t, "a wait", func() bool { return log.has("to stop") })
			if next.passesProbe() != test.isReady || log.has("Recreate") == test.isReady {
				t.Errorf("ready: %v; the log asks for Recreate: %v", next.passesProbe(), log.has("Recreate"))
			}
			old.close()
			next.waitUntilRunning()
		})
	}
}

func TestRolloutIsNotReadyBesideAnotherProgram(t *testing.T) {
	t.Parallel()
	c, log := startInOut(t), new(deployLog)
	other, err := kgo.NewClient(kgo.SeedBrokers(c.addr), kgo.ConsumerGroup("app"), kgo.ConsumeTopics("in"))
	c.check(nil, err)
	defer other.Close()
	c.sendKeys("a")
	c.check(nil, other.PollFetches(t.Context()).Err())
	r := c.run(streams.Config{Logger: log.logger(t)}, countInto("n"))
	waitUntil(t, "a wait", func() bool { return log.has("to stop") })
	if r.app.Ready() || !log.has("Recreate") {
		t.Errorf("ready: %v; the log asks for Recreate: %v", r.app.Ready(), log.has("Recreate"))
	}
}

func TestRolloutOfStaticMembersAssignsAnAddedInput(t *testing.T) {
	t.Parallel()
	c, log := startCluster(t, map[string]int32{"in": 2, "other": 2}), new(logBook)
	pod := func(name string, build func(*streams.Builder)) *instance {
		options := []kgo.Opt{kgo.InstanceID(name), kgo.HeartbeatInterval(200 * time.Millisecond)}
		return c.runUntilReady(streams.Config{Logger: log.logger(), ClientOptions: options}, build)
	}
	next := func(b *streams.Builder) {
		countInto("n")(b)
		stream(b, "other").ForEach(func(_, _ string) {})
	}
	leader, follower := pod("a", countInto("n")), pod("b", countInto("n"))
	follower.close()
	follower = pod("b", next)
	log.waitFor(t, "leader runs a version without some inputs")
	leader.close()
	leader = pod("a", next)
	waitUntil(t, "all tasks run", func() bool { return len(leader.app.Tasks())+len(follower.app.Tasks()) == 4 })
}
