package main

import (
	"context"
	"fmt"
	"os"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

var (
	input  = streams.NewTopic("in", serde.String, serde.String)
	rows   = streams.NewTopic("table", serde.String, serde.String)
	output = streams.NewTopic("out", serde.String, serde.String)
	counts = streams.NewTopic("out", serde.String, serde.Int64)
)

// exactlyOnce names the workload that is the same as "count-disk", but uses transactions.
const exactlyOnce = "exactly-once"

// build returns the topology of a workload. The topology calls the seen function for each input record, except in the
// "restore" workload. Bench.java builds the same topologies.
func build(load string, seen func()) (*streams.Topology, error) {
	b := streams.NewBuilder()
	store := streams.NewKVStore("st", serde.String, serde.Int64)
	if load == "restore" {
		streams.StreamFrom(b, input).GroupByKey().Reduce(func(_, v string) string { return v }, streams.NewKVStore("st", serde.String, serde.String).WithBackend(diskstore.Pebble))
		return b.Build()
	}
	s := streams.StreamFrom(b, input).Peek(func(_, _ string) { seen() })
	switch load {
	case "stateless":
		streams.MapValues(s, strings.ToUpper).To(output)
	case "count-memory":
		s.GroupByKey().Count(store).ToStream().To(counts)
	case "count-disk", exactlyOnce:
		s.GroupByKey().Count(store.WithBackend(diskstore.Pebble)).ToStream().To(counts)
	case "count-cached":
		s.GroupByKey().Count(store.WithBackend(diskstore.Pebble).WithCaching()).ToStream().To(counts)
	case "count-windows":
		w := s.GroupByKey().WindowedBy(streams.Tumbling(10 * time.Second))
		t := streams.CountByWindow(w, streams.NewWindowStore("st", serde.String, serde.Int64).WithBackend(diskstore.Pebble))
		streams.ToStreamWithKey(t, func(w streams.Windowed[string]) string { return w.Key }).To(counts)
	case "join":
		t := streams.TableFrom(b, rows, streams.NewKVStore("st", serde.String, serde.String).WithBackend(diskstore.Pebble))
		streams.JoinStreamTable(s, t, func(_, v, row string) string { return v[:40] + row }).To(output)
	default:
		return nil, fmt.Errorf("unknown workload %q", load)
	}
	return b.Build()
}

func cpu() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// runApp runs a workload until n records have been processed and committed. Then it prints the CPU time and the wall
// clock time since the first record, both in nanoseconds, and the process's peak memory in KiB. The restore
// workload runs until all tasks have restored their state.
func runApp(load, broker, dir string, n, tasks int64, profile string) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var count, restored atomic.Int64
	var begun time.Time
	var before time.Duration
	var once sync.Once
	begin := func() { begun, before = time.Now(), cpu() }
	topology, err := build(load, func() {
		once.Do(begin)
		if count.Add(1) == n {
			stop()
		}
	})
	if err != nil {
		return err
	}
	config := streams.Config{ApplicationID: "go-" + load, Brokers: []string{broker}, StateDir: dir, CommitInterval: time.Second, ExactlyOnce: load == exactlyOnce}
	if load == "restore" {
		config.ApplicationID = "restore"
		begin()
		config.OnRestoreEnd = func(streams.TaskID, int, time.Duration) {
			if restored.Add(1) == tasks {
				stop()
			}
		}
	}
	a, err := streams.NewApp(topology, config)
	if err != nil {
		return err
	}
	if profile != "" {
		f, err := os.Create(profile)
		if err != nil {
			return err
		}
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if err := a.Run(ctx); err != nil {
		return err
	}
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return err
	}
	fmt.Println("took", (cpu() - before).Nanoseconds(), time.Since(begun).Nanoseconds(), u.Maxrss)
	return nil
}
