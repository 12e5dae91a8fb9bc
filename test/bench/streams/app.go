package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

const (
	atLeastOnce = "at-least-once" // the same as "count-disk", but without transactions
	rekeyJoin   = "rekey-join"    // "join" behind a repartition topic, with a table that keeps changing
	restoring   = "restore"
)

// build returns the topology of a workload. The topology calls the seen function for each input record, except in the
// "restore" workload. Bench.java builds the same topologies.
func build(load, id string, seen func()) (*streams.Topology, error) {
	input := streams.NewTopic(id+"-in", serde.String, serde.String)
	rows := streams.NewTopic("table", serde.String, serde.String)
	output := streams.NewTopic(id+"-out", serde.String, serde.String)
	counts := streams.NewTopic(id+"-out", serde.String, serde.Int64)
	b := streams.NewBuilder()
	store := streams.NewKVStore("st", serde.String, serde.Int64)
	if load == restoring {
		streams.StreamFrom(b, input).GroupByKey().Reduce(func(_, v string) string { return v }, streams.NewKVStore("st", serde.String, serde.String).WithBackend(diskstore.Pebble))
		return b.Build()
	}
	s := streams.StreamFrom(b, input)
	if load == rekeyJoin {
		rows = streams.NewTopic(id+"-table", serde.String, serde.String)
		s = streams.SelectKey(s, func(key, _ string) string { return "r" + key }).WithSerdes(serde.String, serde.String).Repartition()
	}
	s = s.Peek(func(_, _ string) { seen() })
	switch load {
	case "stateless":
		streams.MapValues(s, strings.ToUpper).To(output)
	case "count-memory":
		s.GroupByKey().Count(store).ToStream().To(counts)
	case "count-disk", atLeastOnce:
		s.GroupByKey().Count(store.WithBackend(diskstore.Pebble)).ToStream().To(counts)
	case "count-cached":
		s.GroupByKey().Count(store.WithBackend(diskstore.Pebble).WithCaching()).ToStream().To(counts)
	case "count-windows":
		w := s.GroupByKey().WindowedBy(streams.Tumbling(10 * time.Second).WithGrace(0))
		t := streams.CountByWindow(w, streams.NewWindowStore("st", serde.String, serde.Int64).WithBackend(diskstore.Pebble))
		streams.ToStreamWithKey(t, func(w streams.Windowed[string]) string { return w.Key }).To(counts)
	case "join", rekeyJoin:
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

// app is the Go side of a workload. Bench.java is the Java side, and has the same settings and commands.
type app struct {
	load   string
	config streams.Config
}

// cost is the CPU time of this process and the wall clock time, at one moment or between two.
type cost struct{ cpu, wall time.Duration }

var started = time.Now()

func now() cost { return cost{cpu(), time.Since(started)} }

func (c cost) minus(before cost) cost { return cost{c.cpu - before.cpu, c.wall - before.wall} }

// runApp runs the Go side of a workload until its standard input ends.
func runApp(load, id, dir string) error {
	a := app{load, streams.Config{
		ApplicationID: id, Brokers: []string{*broker}, StateDir: dir, Workers: threads(), GroupProtocol: streams.ClassicProtocol,
		ClientOptions: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(100 * time.Millisecond)},
	}}
	if load == atLeastOnce {
		a.config.AtLeastOnce, a.config.CommitInterval = true, time.Second
	}
	if *profile != "" {
		f, err := os.Create(filepath.Join(*profile, load+".prof"))
		if err != nil {
			return err
		}
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if load == restoring {
		return serve(func() {}, a.restore)
	}
	return a.process()
}

// serve answers commands, one per line. After "pause", the application leaves new input alone. After "run", it does one
// pass, and the answer is the CPU time and the wall clock time in nanoseconds, and the process's peak memory in KiB.
func serve(pause func(), run func() (cost, error)) error {
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		if commands.Text() == "pause" {
			pause()
			fmt.Println("paused")
			continue
		}
		c, err := run()
		if err != nil {
			return err
		}
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			return err
		}
		fmt.Println("took", c.cpu.Nanoseconds(), c.wall.Nanoseconds(), u.Maxrss)
	}
	return commands.Err()
}

// process runs one application for all passes. Each pass is measured from the end of its first tenth, when the buffers
// have filled, to its last record.
func (a app) process() error {
	var count atomic.Int64
	marks := make(chan cost, 2)
	n := *records
	topology, err := build(a.load, a.config.ApplicationID, func() {
		if i := count.Add(1) % n; i == n/10 || i == 0 {
			marks <- now()
		}
	})
	if err != nil {
		return err
	}
	running, err := streams.NewApp(topology, a.config)
	if err != nil {
		return err
	}
	go func() { log.Fatalf("the application stopped: %v", running.Run(context.Background())) }()
	return serve(running.Pause, func() (cost, error) {
		running.Resume()
		first := <-marks
		return (<-marks).minus(first), nil
	})
}

// restore starts an application, and stops it once all tasks have restored their state.
func (a app) restore() (cost, error) {
	topology, err := build(a.load, a.config.ApplicationID, nil)
	if err != nil {
		return cost{}, err
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	var tasks, rows atomic.Int64
	a.config.OnRestoreEnd = func(_ streams.TaskID, n int, _ time.Duration) {
		rows.Add(int64(n))
		if tasks.Add(1) == partitions {
			stop()
		}
	}
	running, err := streams.NewApp(topology, a.config)
	if err != nil {
		return cost{}, err
	}
	begun := now()
	if err := running.Run(ctx); err != nil {
		return cost{}, err
	}
	if rows.Load() != *records {
		return cost{}, fmt.Errorf("restored %d rows instead of %d", rows.Load(), *records)
	}
	return now().minus(begun), nil
}
