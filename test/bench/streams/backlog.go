package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// "streams backlog" compares the CPU time of disk stores with that of memory stores. Each workload works off a backlog behind
// a repartition topic, where its stores hold far more than their retention.

const (
	allBacklogLoads = "sessions,join-grace,outer-join,windows"
	maxDiskRatio    = 3 // the target

	backlogKeys     = 200
	backlogInterval = 60 * time.Millisecond // between two records
	// lastPrefix begins the keys of the records that end a backlog. They close all windows, and do not count.
	lastPrefix = "last"
)

func compareBacklogs() error {
	loads := strings.Split(allBacklogLoads, ",")
	if *only != allLoads {
		loads = strings.Split(*only, ",")
	}
	for _, load := range loads {
		if !slices.Contains(strings.Split(allBacklogLoads, ","), load) {
			return fmt.Errorf("unknown workload %q: use some of %s", load, allBacklogLoads)
		}
	}
	n, err := startNode("backlog")
	if err != nil {
		return err
	}
	defer n.close()
	defer onInterrupt(n.close)()
	fmt.Print("| workload | records | memory, CPU s | disk, CPU s | disk ÷ memory |\n|--|--|--|--|--|\n")
	var missed error
	for _, size := range []int64{*backlog, 10 * *backlog} {
		for _, load := range loads {
			memory, disk, err := backlogRun{n, load, size}.compare()
			if err != nil {
				return fmt.Errorf("%s: %w", load, err)
			}
			ratio := disk.Seconds() / memory.Seconds()
			fmt.Printf("| %s | %d | %.2f | %.2f | %.1f |\n", load, size, memory.Seconds(), disk.Seconds(), ratio)
			if ratio > maxDiskRatio {
				missed = fmt.Errorf("disk stores have taken more than %d times the CPU time of memory stores", maxDiskRatio)
			}
		}
	}
	return missed
}

// backlogRun is one workload with a number of records.
type backlogRun struct {
	node *node
	load string
	size int64
}

func (r backlogRun) name(suffix string) string {
	return fmt.Sprintf("%s-%d-%s", r.load, r.size, suffix)
}

func (r backlogRun) compare() (memory, disk time.Duration, err error) {
	if err := r.fill(); err != nil {
		return 0, 0, err
	}
	if memory, err = r.measure("memory"); err != nil {
		return 0, 0, err
	}
	disk, err = r.measure("disk", streams.WithDefaultBackend(diskstore.Pebble))
	return memory, disk, err
}

// fill writes the inputs. The value of a record is its key behind the repartition topic.
func (r backlogRun) fill() error {
	if err := r.node.create(r.name("in"), r.name("other"), r.name("out")); err != nil {
		return err
	}
	random := rand.New(rand.NewPCG(1, 2))
	const last = 64 // enough to reach each task
	err := r.node.produce(r.name("in"), 0, r.size+last, func(i int64) *kgo.Record {
		record := &kgo.Record{Key: r.node.keys[i%keys], Value: fmt.Append(nil, "key-", random.IntN(backlogKeys)), Timestamp: r.timeOf(i)}
		if i >= r.size {
			record.Value, record.Timestamp = fmt.Append(nil, lastPrefix, i), r.timeOf(r.size).Add(time.Hour)
		} else if r.load == "outer-join" {
			record.Value = fmt.Append(nil, "key-", i)
		}
		return record
	})
	if err != nil {
		return err
	}
	const recordsPerUpdate = 10 // the other input updates the table, or has the matches of the outer join
	return r.node.produce(r.name("other"), 0, r.size/recordsPerUpdate, func(i int64) *kgo.Record {
		key := i % backlogKeys
		if r.load == "outer-join" {
			key = i * recordsPerUpdate
		}
		return &kgo.Record{Key: fmt.Append(nil, "key-", key), Value: padding[:40], Timestamp: r.timeOf(i * recordsPerUpdate)}
	})
}

func (r backlogRun) timeOf(i int64) time.Time {
	return r.node.epoch.Add(time.Duration(i-r.size) * backlogInterval)
}

// build returns the topology. For each result, it calls count with the number of input records that the result stands for.
func (r backlogRun) build(count func(key string, records int64), options ...streams.BuilderOption) (*streams.Topology, error) {
	b := streams.NewBuilder(options...)
	topic := func(suffix string) streams.Topic[string, string] {
		return streams.NewTopic(r.name(suffix), serde.String, serde.String)
	}
	in := streams.SelectKey(streams.StreamFrom(b, topic("in")), func(_, v string) string { return v }).WithSerdes(serde.String, serde.String)
	keyOf := func(w streams.Windowed[string]) string { return w.Key }
	var results *streams.Stream[string, int64]
	switch r.load {
	case "sessions":
		sessions := in.GroupByKey().WindowedBySession(streams.Sessions(3 * time.Second).WithGrace(0)).EmitOnWindowClose()
		results = streams.ToStreamWithKey(streams.CountBySession(sessions, streams.NewSessionStore("st", serde.String, serde.Int64)), keyOf)
	case "windows":
		windows := in.GroupByKey().WindowedBy(streams.Tumbling(10 * time.Second).WithGrace(0)).EmitOnWindowClose()
		results = streams.ToStreamWithKey(streams.CountByWindow(windows, streams.NewWindowStore("st", serde.String, serde.Int64)), keyOf)
	case "join-grace":
		rows := streams.TableFrom(b, topic("other"), streams.NewKVStore("st", serde.String, serde.String).WithHistory(10*time.Minute))
		results = streams.LeftJoinStreamTable(in, rows, func(_, _ string, _ *string) int64 { return 1 }, streams.WithJoinGrace(30*time.Second))
	case "outer-join":
		window := streams.JoinWindow{Before: time.Second, After: 3 * time.Second, Grace: 30 * time.Second}
		results = streams.OuterJoinStreams(in, streams.StreamFrom(b, topic("other")), window, func(_ string, _, _ *string) int64 { return 1 })
	}
	results.Peek(count).To(streams.NewTopic(r.name("out"), serde.String, serde.Int64))
	return b.Build()
}

// measure returns the CPU time of an application, from its start until it has emitted all results and stopped.
func (r backlogRun) measure(kind string, options ...streams.BuilderOption) (time.Duration, error) {
	ctx, stop := context.WithTimeout(context.Background(), patience)
	defer stop()
	var counted atomic.Int64
	topology, err := r.build(func(key string, records int64) {
		if !strings.HasPrefix(key, lastPrefix) && counted.Add(records) >= r.size {
			stop()
		}
	}, options...)
	if err != nil {
		return 0, err
	}
	running, err := streams.NewApp(topology, streams.Config{ApplicationID: r.name(kind), Brokers: []string{*broker},
		StateDir: filepath.Join(r.node.dir, "state")})
	if err != nil {
		return 0, err
	}
	if *profile != "" {
		f, err := os.Create(filepath.Join(*profile, r.name(kind)+".prof"))
		if err != nil {
			return 0, err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return 0, err
		}
		defer pprof.StopCPUProfile()
	}
	runtime.GC()
	begun := cpu()
	err = running.Run(ctx)
	if counted.Load() != r.size {
		err = errors.Join(err, fmt.Errorf("the results with %s stores cover %d of %d records", kind, counted.Load(), r.size))
	}
	return cpu() - begun, err
}
