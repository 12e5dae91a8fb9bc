package cleaner

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// fixture is a node with only a disk and a Cleaner. It is also their runtime, in which sleeping takes time.
type fixture struct {
	*sim.World
	*Cleaner
	t       *testing.T
	disk    *vfs.Faulty
	dir     *storage.Directory
	configs config.Static
	tables  []Table
	slept   time.Duration
	onPause func() // called once, in the middle of a run
}

func newFixture(t *testing.T, configs config.Static) *fixture {
	f := &fixture{World: sim.New(1), t: t, disk: vfs.NewFaulty(vfs.NewMemory()), configs: configs}
	var err error
	if f.dir, err = storage.OpenDirectory(f, f.disk, "/logs", storage.DirectoryConfig{NodeID: 1}); err != nil {
		t.Fatal(err)
	}
	f.Cleaner = New(Options{Runtime: f, Node: 1, Logger: slog.New(slog.DiscardHandler),
		Confirmed: func() int64 { return f.Now().UnixMilli() }, Stopped: func() bool { return false }})
	return f
}

func (f *fixture) Now() time.Time { return f.World.Now().Add(f.slept) }

func (f *fixture) Sleep(d time.Duration) {
	f.slept += d
	if event := f.onPause; event != nil {
		f.onPause = nil
		event()
	}
}

// addTable adds a log with 200 keys in 200 KB, and returns a function that reports whether it is compacted.
func (f *fixture) addTable(topic string) (compacted func() bool) {
	o, now := storage.DefaultOptions(), f.Now().UnixMilli()
	o.Compact = true
	log, _, err := f.dir.OpenLog(kafka.TopicPartition{Topic: topic}, kafka.TopicID{1}, o)
	for i := 0; i < 200 && err == nil; i++ {
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(now, fmt.Append(nil, i), make([]byte, 1000))
		err = log.AppendAsLeader(0, now, []*storage.Append{{Batch: b.Build()}})
	}
	if err != nil || log.Roll(now) != nil {
		f.t.Fatal("cannot fill the log: ", err)
	}
	f.dir.Flush(log)
	f.Run(time.Second)
	f.tables = append(f.tables, Table{log, log.End})
	return func() bool { return log.Rewriter().CleanedTo() == log.End() }
}

func (f *fixture) check() {
	f.Check(SettingsFrom(config.Layers{Static: f.configs.Layer()}, Machine{}), f.tables)
	f.Run(0)
}

// followRemedy lets an hour pass, expects a problem with a cause, and applies the config that its remedy prints.
func (f *fixture) followRemedy(cause string) {
	f.t.Helper()
	if early := f.Problems(); early != nil {
		f.t.Fatalf("too early: %+v", early)
	}
	f.slept += time.Hour
	f.check()
	for range 2 { // as a running thread would; the first turn is free
		f.throttle.wait(1000)
	}
	problems, status := f.Problems(), f.Status()
	if len(problems) != 1 || !strings.Contains(problems[0].Cause, cause) || status.Delay < time.Hour || status.DirtyBytes == 0 {
		f.t.Fatalf("%+v, %+v", problems, status)
	}
	if set := regexp.MustCompile(`"gregor config set --broker 1 (\S+)=(\d+)"`).FindStringSubmatch(problems[0].Remedy); set != nil {
		if err := config.CheckBrokerChange(set[1], set[2], true); err != nil {
			f.t.Fatal(err)
		}
		f.configs[set[1]] = set[2]
	}
	f.check()
}

func (f *fixture) expectNoBacklog() {
	f.t.Helper()
	if s := f.Status(); s.Partitions > 0 || s.Runs.Complete != int64(len(f.tables)) || f.Problems() != nil {
		f.t.Errorf("%+v, %+v", s, f.Problems())
	}
}

func TestRemediesEndTheBacklog(t *testing.T) {
	for key, value := range map[string]string{threadsKey: "0", bufferKey: "500"} {
		f := newFixture(t, config.Static{key: value})
		f.addTable("table")
		f.check()
		f.followRemedy(key)
		f.expectNoBacklog()
	}
}

func TestFailureIsReportedAndRetried(t *testing.T) {
	f := newFixture(t, config.Static{})
	f.addTable("table")
	f.disk.Add(vfs.Rule{Op: "create", Name: "*.cleaned", Err: vfs.ErrNoSpace, Times: 2})
	f.check()
	f.followRemedy("failed")
	f.expectNoBacklog()
}

func TestLargeTableHoldsUpOnlyTopicsThatShareItsThread(t *testing.T) {
	f := newFixture(t, config.Static{})
	large := f.addTable("large")
	f.onPause = func() {
		small, offsets := f.addTable("small"), f.addTable(kafka.GroupMetadataTopic)
		if f.check(); !offsets() || small() {
			t.Errorf("compacted the offsets: %v, and the small table: %v", offsets(), small())
		}
		if f.followRemedy("threads are busy"); !small() {
			t.Error("the second thread did not compact the small table")
		}
	}
	if f.check(); large() {
		t.Error("a run has kept the memory of two threads")
	}
	f.check()
	f.expectNoBacklog()
}

func TestThreadsShareTheRate(t *testing.T) {
	f := newFixture(t, config.Static{rateKey: "10000", threadsKey: "2"})
	f.addTable("a")
	f.addTable("b")
	f.slept = 0
	f.check()
	f.expectNoBacklog()
	bytes := 2 * 3 * f.tables[0].Log.Size() // each is read twice and written once
	if rate := float64(bytes) / f.slept.Seconds(); f.Status().Bytes != bytes || rate < 9900 || rate > 10100 {
		t.Errorf("counted %d of %d bytes, at %.0f per second", f.Status().Bytes, bytes, rate)
	}
}

func TestRateChangesDuringARun(t *testing.T) {
	f := newFixture(t, config.Static{rateKey: "10"})
	f.addTable("table")
	f.onPause = func() { f.followRemedy(rateKey) }
	if f.check(); f.slept > time.Hour+time.Minute {
		t.Errorf("the run took %v on the simulated clock", f.slept)
	}
	f.expectNoBacklog()
}

func TestSettingsFollowTheMachineUnlessSet(t *testing.T) {
	large := Machine{Cores: 32, MemoryBudget: 4 << 30}
	for _, c := range []struct {
		machine Machine
		configs config.Static
		want    Settings
	}{
		{Machine{}, nil, Settings{Shares{1, 128 << 20, 0.9}, 0}},
		{Machine{32, 64 << 20}, nil, Settings{Shares{1, 32 << 20, 0.9}, 0}},
		{Machine{2, 4 << 30}, nil, Settings{Shares{1, 1 << 30, 0.9}, 0}},
		{large, config.Static{bufferKey: "-1", loadFactorKey: "7", rateKey: "-3"}, Settings{Shares{4, 1 << 30, 0.9}, 0}},
		{large, config.Static{threadsKey: "1", bufferKey: "134217728", loadFactorKey: "0.5", rateKey: "1e6"}, Settings{Shares{1, 128 << 20, 0.5}, 1e6}},
	} {
		got := SettingsFrom(config.Layers{Static: c.configs.Layer()}, c.machine)
		if got != c.want || got.mapBytes(true)+int64(got.Threads)*got.mapBytes(false) > got.BufferBytes {
			t.Errorf("%+v with %v: got %+v, want %+v", c.machine, c.configs, got, c.want)
		}
	}
}
