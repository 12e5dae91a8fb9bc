package streams_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/streamsreset"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamstest"
	"github.com/gregorhq/gregor/test/harness"
)

var firstReplaySeed = flag.Uint64("replay-seed", 1, "the first seed of TestEveryRunGivesTheSameResults")

// replayEnv makes the test binary an instance for that test. It has the seed and the application's id.
const replayEnv = "GREGOR_STREAMS_TEST_REPLAY"

func configureReplay(config *streams.Config, b *streams.Builder, setting string) {
	var seed uint64
	_, _ = fmt.Sscan(setting, &seed, &config.ApplicationID)
	config.SessionTimeout, config.TransactionTimeout = 2*time.Second, 5*time.Second
	if config.ApplicationID == "plain" { // its tasks publish their progress between commits
		config.AtLeastOnce, config.CommitInterval, config.IdleTimeout = true, 3*time.Second, 5*time.Second
		config.SessionTimeout = 0
	}
	buildReplay(b, seed, config.ApplicationID+".out", time.Millisecond)
}

// A live run, a run from a backlog and a run after a reset all give the results of a single task that gets one record after
// the other. Odd seeds have three instances, even seeds have one. Some are killed.
func TestEveryRunGivesTheSameResults(t *testing.T) {
	t.Parallel()
	for i := range uint64(2 * rounds) {
		seed := *firstReplaySeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			r := newReplay(t, seed)
			half := len(r.input) / 2

			live := r.start("live")
			r.feed(r.input[:half], live)
			live.stop()
			resetter := streamsreset.New(r.client, time.Minute)
			_, err := resetter.Undo(t.Context(), "live", r.reset(resetter, "live").Undo)
			r.check(nil, err)
			live = r.start("live")
			r.feed(r.input[half:], live)
			live.wantResults("live, with a reset and its undo")

			backlog := r.start("backlog")
			backlog.killSoon()
			backlog.wantResults("from a backlog")

			r.start("plain").wantResults("from a backlog, without transactions, and with IdleTimeout")

			r.reset(resetter, "live")
			r.recreate("live.out")
			again := r.start("live")
			again.killSoon()
			again.wantResults("after a reset")
		})
	}
}

type replayCase struct {
	*cluster
	seed   uint64
	random *rand.Rand
	input  []replayRecord
	want   map[string]string
}

func newReplay(t *testing.T, seed uint64) *replayCase {
	topics := map[string]int32{"a": 3, "b": 3, "rows": 3, "live.out": 1, "backlog.out": 1, "plain.out": 1}
	r := &replayCase{seed: seed, random: rand.New(rand.NewPCG(seed, 3)), want: map[string]string{},
		input: replayInput(seed, time.Now().Add(-time.Hour).Truncate(time.Hour)),
		cluster: startCluster(t, topics, gregortest.With("group.min.session.timeout.ms", "1000"),
			gregortest.With("trash.retention.ms", "3600000"))}
	b := streams.NewBuilder()
	t.Log(strings.Join(buildReplay(b, seed, "out", 0), ", "))
	topology, err := b.Build()
	r.check(nil, err)
	driver := streamstest.NewDriver(t, topology)
	for _, in := range r.input {
		if strings.Contains(topology.Describe(), "["+in.topic+"]") {
			streamstest.NewInput(driver, topicOf(in.topic)).Send(in.key, in.value, in.at)
		}
	}
	for _, out := range streamstest.NewOutput(driver, topicOf("out")).Read() {
		r.note(r.want, out.Key, out.Value, out.NullValue)
	}
	if len(r.want) < 20 {
		t.Fatalf("the topology has only %d results", len(r.want))
	}
	return r
}

// note keeps the last result of a window. It leaves out the last windows, which some tasks have not closed yet.
func (r *replayCase) note(results map[string]string, window, value string, deleted bool) {
	end := parseNumber(window[strings.LastIndex(window, " ")+1:])
	if deleted {
		delete(results, window)
	} else if time.UnixMilli(int64(end)).Before(r.input[len(r.input)-1].at.Add(-7 * time.Second)) {
		results[window] = value
	}
}

func (r *replayCase) reset(resetter *streamsreset.Client, id string) *streamsreset.Plan {
	r.t.Helper()
	var plan *streamsreset.Plan
	harness.Retry(r.t, func() (err error) { // a killed instance stays until its session ends
		plan, err = resetter.Plan(r.t.Context(), streamsreset.Request{Application: id})
		return err
	})
	r.check(nil, resetter.Apply(r.t.Context(), plan))
	return plan
}

// feed sends one record after the other, once the application runs. It kills an instance on the way.
func (r *replayCase) feed(records []replayRecord, run *replayRun) {
	run.awaitNoLag()
	kill := r.random.IntN(len(records))
	for i, in := range records {
		record := &kgo.Record{Topic: in.topic, Key: []byte(in.key), Value: []byte(in.value), Timestamp: in.at}
		r.check(nil, r.client.ProduceSync(r.t.Context(), record).FirstErr())
		if i == kill {
			run.kill()
		}
	}
	run.awaitNoLag()
}

// replayRun is the instances of one application.
type replayRun struct {
	*replayCase
	id        string
	dirs      []string
	instances []*harness.Process
}

func (r *replayCase) start(id string) *replayRun {
	run := &replayRun{replayCase: r, id: id}
	for i := range 1 + 2*int(r.seed%2) {
		run.dirs = append(run.dirs, r.t.TempDir())
		run.instances = append(run.instances, run.startInstance(i))
	}
	return run
}

func (r *replayRun) startInstance(i int) *harness.Process {
	return startProcess(r.t, brokerEnv+"="+r.addr, stateDirEnv+"="+r.dirs[i], fmt.Sprintf("%s=%d %s", replayEnv, r.seed, r.id))
}

func (r *replayRun) kill() {
	i := r.random.IntN(len(r.instances))
	r.instances[i].Kill()
	r.instances[i] = r.startInstance(i)
}

// killSoon kills an instance when some of the backlog is done.
func (r *replayRun) killSoon() {
	after := int64(1 + r.random.IntN(400))
	r.await("some of the backlog is done", func() error {
		commits, err := r.admin.FetchOffsets(r.t.Context(), r.id)
		done := int64(0)
		for _, commit := range commits["a"] {
			done += commit.At
		}
		if err != nil || done < after {
			return fmt.Errorf("%d records are done: %v", done, err)
		}
		return nil
	})
	r.kill()
}

func (r *replayRun) stop() {
	for _, p := range r.instances {
		p.Kill()
	}
}

func (r *replayRun) await(what string, try func() error) {
	r.t.Helper()
	deadline := time.Now().Add(90 * time.Second)
	for err := try(); err != nil; err = try() {
		if time.Now().After(deadline) {
			for _, p := range r.instances {
				r.t.Log(p.Tail(2000))
			}
			r.t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// lag returns an error unless the application has committed the ends of all its inputs.
func (r *replayRun) lag() error {
	commits, err := r.admin.FetchOffsets(r.t.Context(), r.id)
	if err != nil || len(commits["a"]) < 3 {
		return fmt.Errorf("the application has not started: %v", err)
	}
	ends, err := r.admin.ListEndOffsets(r.t.Context(), slices.Collect(maps.Keys(commits))...)
	for topic, partitions := range ends {
		for n, end := range partitions {
			if commit, ok := commits.Lookup(topic, n); !ok || commit.At < end.Offset {
				return fmt.Errorf("%s-%d is at %d of %d", topic, n, commit.At, end.Offset)
			}
		}
	}
	return err
}

func (r *replayRun) awaitNoLag() {
	r.t.Helper()
	r.await("the application catches up", r.lag)
}

// wantResults compares the results when all input is done, and then stops the instances.
func (r *replayRun) wantResults(what string) {
	r.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(r.addr), kgo.ConsumeTopics(r.id+".out"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	r.check(nil, err)
	defer client.Close()
	r.awaitNoLag()
	got := map[string]string{}
	r.await(what, func() error {
		for quiet := false; !quiet; {
			ctx, cancel := context.WithTimeout(r.t.Context(), 200*time.Millisecond)
			fetches := client.PollFetches(ctx)
			cancel()
			fetches.EachRecord(func(out *kgo.Record) { r.note(got, string(out.Key), string(out.Value), out.Value == nil) })
			quiet = fetches.NumRecords() == 0
		}
		return differenceOf(got, r.want)
	})
	r.stop()
}

func differenceOf(got, want map[string]string) error {
	all := maps.Clone(got)
	maps.Copy(all, want)
	wrong := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool { return got[key] == want[key] })
	if len(wrong) > 0 {
		return fmt.Errorf("%d of %d results differ: %s is %q, want %q", len(wrong), len(want), wrong[0], got[wrong[0]], want[wrong[0]])
	}
	return nil
}
