// Command chaos tests a cluster of real processes under faults. It starts the nodes, runs clients in Go, C and Java
// against them, injects faults into the nodes, their disks and their network, and then checks the results of all client
// requests.
//
// It exits with status 0 if it finds no violations, 1 if it finds any, and 2 if it cannot run. It leaves no processes,
// namespaces, mounts or devices behind.
package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/test/harness/clientwarnings"
)

type options struct {
	duration   time.Duration
	seed       uint64
	loopback   bool
	pods       bool
	secure     bool
	binary     string
	nodes      int
	partitions int
	rate       float64
	faults     string
	clients    string
	sources    string
	cache      string
	disks      string
	keep       bool
}

func main() {
	var o options
	flag.DurationVar(&o.duration, "duration", 20*time.Minute, "inject faults for this `duration`")
	flag.Uint64Var(&o.seed, "seed", 0, "use this `number` as the random seed; 0 picks one at random")
	flag.BoolVar(&o.loopback, "loopback", false, "run the nodes on 127.0.0.1, without network faults; does not need\n"+
		"root and, with -clients none, also works on systems other than Linux")
	flag.BoolVar(&o.pods, "pods", false, "run the nodes as pods of the Helm chart, which also move and lose their volumes")
	flag.BoolVar(&o.secure, "secure", false, "with -pods, use TLS and logins")
	flag.StringVar(&o.binary, "bin", "bin/gregor", "run the nodes with this `program`")
	flag.IntVar(&o.nodes, "nodes", 3, "start this `number` of nodes")
	flag.IntVar(&o.partitions, "partitions", 6, "create the topic with this `number` of partitions")
	flag.Float64Var(&o.rate, "rate", 600, "produce this `number` of records per second")
	flag.StringVar(&o.faults, "faults", "", "inject only the faults in this comma-separated `list`")
	flag.StringVar(&o.clients, "clients", "all", "also run this comma-separated `list` of clients (rdkafka, java);\n"+
		"use all for every client that can be built, or none")
	flag.StringVar(&o.sources, "sources", "test/fault/chaos/clients", "find the C and Java client sources in this `directory`")
	flag.StringVar(&o.cache, "cache", "test/fault/chaos/.cache", "build the C and Java clients in this `directory`")
	flag.StringVar(&o.disks, "disks", "auto", "store the data on this `kind` of disk: device (all disk faults),\n"+
		"volume (the same at a cloud's pace, with bursts of large records),\n"+
		"tmpfs (full disks only), dir (no faults), or auto (the first that\nworks)")
	flag.BoolVar(&o.keep, "keep", false, "keep the data, logs and history even if there are no violations")
	flag.Parse()
	if flag.NArg() > 0 || o.nodes < 3 || o.nodes > 9 || o.partitions < 1 || o.rate <= 0 || o.rate > 100_000 || o.duration <= 0 {
		fmt.Fprintln(os.Stderr, "chaos: invalid arguments: use only flags, with 3 to 9 nodes, at least 1 partition, a positive rate of at most 100000, and a positive duration")
		os.Exit(2)
	}
	if o.pods && o.loopback || o.secure && !o.pods {
		fmt.Fprintln(os.Stderr, "chaos: invalid arguments: -secure needs -pods, which does not work with -loopback")
		os.Exit(2)
	}
	if o.pods && o.disks == volumeDisks {
		fmt.Fprintln(os.Stderr, "chaos: invalid arguments: -disks volume does not work with -pods, which have no power cuts")
		os.Exit(2)
	}
	err := enterMountNamespace()
	if err != nil && o.disks == "auto" {
		fmt.Println("disks          plain directories without disk faults, because mounts do not work:", err)
		o.disks, err = "dir", nil
	}
	if err != nil && o.disks != "dir" {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(2)
	}
	if o.seed == 0 {
		var bytes [4]byte
		_, _ = rand.Read(bytes[:])
		o.seed = uint64(binary.BigEndian.Uint32(bytes[:])) + 1
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	violations, err := run(ctx, o)
	cancel()
	if err != nil || violations > 0 {
		fmt.Printf("To repeat the faults: make chaos CHAOS_FLAGS='%s -seed %d'\n", strings.Join(os.Args[1:], " "), o.seed)
	}
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(2)
	case violations > 0:
		os.Exit(1)
	}
}

// run runs one test and returns the number of violations.
func run(ctx context.Context, o options) (count int, err error) {
	binary, err := filepath.Abs(o.binary)
	if err != nil {
		return 0, err
	}
	commands, err := buildClients(o.clients, o.sources, o.cache, os.Stdout)
	if err != nil {
		return 0, err
	}
	dir, err := os.MkdirTemp("", "gregor-chaos-")
	if err != nil {
		return 0, err
	}
	defer func() {
		if count > 0 || o.keep {
			fmt.Println("data, logs and history are in", dir)
		} else {
			_ = os.RemoveAll(dir)
		}
	}()
	env, links, err := newEnvironment(o, dir)
	if err != nil {
		return 0, err
	}
	defer env.close()
	disks, err := openDisks(o.disks, dir, o.nodes)
	if err != nil {
		return 0, err
	}
	if disks != nil {
		defer func() { err = errors.Join(err, disks.close()) }()
	}
	kinds, err := faultKinds(o.faults, links != nil, o.pods, disks)
	if err != nil {
		return 0, err
	}
	fmt.Printf("clients        franz-go %s\n", strings.Join(sortedKeys(commands), " "))
	fmt.Printf("seed %d: %d nodes, %v, faults %s\n", o.seed, o.nodes, o.duration, strings.Join(kinds, ", "))

	c := newCluster(env, disks, binary, dir, o.nodes)
	defer c.killAll()
	stopWatching := func() {}
	if o.pods {
		stopWatching = c.watchClusterIDs()
	}
	defer stopWatching()
	w := &workload{history: newHistory(), partitions: int32(o.partitions), seeds: c.addresses(), access: env.clientOptions()}
	w.errors.now = w.history.now
	if o.disks == volumeDisks {
		w.bulk, c.paths = newBulkLoad(w.history, o.duration), newPathCounts()
	}
	client, err := w.newClient("admin")
	if err != nil {
		return 0, err
	}
	defer client.Close()
	c.client, c.admin = client, kadm.NewClient(client)
	if err := c.create(ctx, o.partitions, w.bulk != nil); err != nil {
		return 0, fmt.Errorf("%w; end of node 0's log: %s", err, c.nodes[0].Process.Tail(500))
	}

	i := &injector{
		cluster: c,
		links:   links,
		rand:    mathrand.New(mathrand.NewPCG(o.seed, 1)),
		now:     w.history.now,
		out:     os.Stdout,
		kinds:   kinds,
		bulk:    w.bulk,
	}
	i.pods, _ = env.(podEnvironment)
	defer w.stopPrograms()
	until, err := runWatched(ctx, o, w, i, commands)
	if err != nil {
		return 0, err
	}
	stopWatching()
	violations := append(check(w.history), c.takeViolations()...)
	if w.bulk != nil {
		violations = slices.Concat(violations, w.bulk.check(), c.paths.check())
		fmt.Printf("bulk           %v\nwrite paths    %v\npower cuts     interrupted %d writes\n", w.bulk, c.paths, i.interrupted)
	}
	report(os.Stdout, w, i.faults, violations, until)
	if links != nil {
		fmt.Println("packets       ", links)
	}
	if len(violations) > 0 || o.keep {
		err := w.history.write(filepath.Join(dir, "history.jsonl"))
		if w.bulk != nil {
			err = errors.Join(err, w.bulk.history.write(filepath.Join(dir, "history-bulk.jsonl")))
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "chaos: write the history:", err)
		}
	}
	return len(violations), nil
}

// openDisks opens the nodes' disks and prints a description of them. It returns nil if the nodes use plain directories.
func openDisks(kind, dir string, nodes int) (disks, error) {
	d, err := newDisks(kind, dir, nodes)
	switch {
	case d == nil && err != nil && kind != "auto":
		return nil, err
	case d == nil && err != nil:
		fmt.Println("disks          plain directories without disk faults, because neither devices nor tmpfs work:", err)
	case err != nil:
		fmt.Printf("disks          %v, because devices do not work: %v\n", d, err)
	case d != nil:
		fmt.Println("disks         ", d)
	}
	return d, nil
}

// runWatched calls runWorkload, and reports a violation if a node warns of refused or dropped records meanwhile.
func runWatched(ctx context.Context, o options, w *workload, i *injector, commands map[string][]string) (time.Duration, error) {
	client, err := w.newClient("repeater")
	if err != nil {
		return 0, err
	}
	defer client.Close()
	watch, err := clientwarnings.Start(ctx, client, o.nodes)
	if err != nil {
		return 0, err
	}
	until, err := runWorkload(ctx, o, w, i, commands)
	summary, failure := watch.Stop()
	fmt.Println("duplicates    ", summary)
	if failure != nil {
		i.cluster.violation("loss-warning", "%v", failure)
	}
	return until, err
}

// runWorkload runs the clients while the injector injects faults, and then waits until the consumers have read
// everything. It returns the time at which the producers stopped.
func runWorkload(ctx context.Context, o options, w *workload, i *injector, commands map[string][]string) (until time.Duration, err error) {
	producing, stopProducing := context.WithCancel(ctx)
	defer stopProducing()
	consuming, stopConsuming := context.WithCancel(ctx)
	defer stopConsuming()
	flushing, stopFlushing := context.WithCancel(ctx)
	defer stopFlushing()
	perSecond := o.rate / float64(goProducers+len(commands))
	for id := range int32(goProducers) {
		if err := w.produce(producing, flushing, id, perSecond); err != nil {
			return 0, err
		}
	}
	for n, name := range sortedKeys(commands) {
		log := filepath.Join(i.cluster.dir, name+".log")
		if err := w.startProgram(i.cluster.env, name, commands[name], int32(goProducers+n), perSecond, o.seed, log); err != nil {
			return 0, err
		}
	}
	if err := w.awaitPrograms(ctx); err != nil {
		return 0, err
	}
	for _, name := range []string{"consumer-0", "consumer-1"} {
		if err := w.consume(consuming, name); err != nil {
			return 0, err
		}
	}
	for n := range 2 {
		w.runMembers(consuming, n, mathrand.New(mathrand.NewPCG(o.seed, uint64(2+n))))
	}

	if w.bulk != nil {
		if err := w.runBulk(producing, flushing); err != nil {
			return 0, err
		}
	}
	w.runTransactions(producing, consuming, o.seed)
	w.runQueues(producing, consuming, o.seed)
	w.runTimed(producing, consuming, o.seed)

	injecting, stopInjecting := context.WithTimeout(ctx, o.duration)
	err = i.run(injecting)
	stopInjecting()
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return 0, err
	}
	i.logf("all faults have ended")
	i.expectWithin(ctx, 90*time.Second, "no-recovery", i.cluster.waitInSync)
	if o.pods {
		i.expectWithin(ctx, time.Minute, "not-ready", i.pods.awaitReady)
	}
	until = w.history.now()
	stopProducing()
	i.expectWithin(ctx, time.Minute, "stuck-producer", func(ctx context.Context) error {
		context.AfterFunc(ctx, stopFlushing)
		err := w.flushPrograms(ctx)
		if err != nil {
			w.stopPrograms() // a record that is acknowledged after the log has been read would count as lost
		}
		w.producing.Wait()
		return errors.Join(err, ctx.Err())
	})
	i.expectWithin(ctx, time.Minute, "unreadable-log", w.readLogs)
	i.expectWithin(ctx, time.Minute, "stuck-consumer", w.waitForConsumers)
	i.expectWithin(ctx, 2*time.Minute, "stuck-copier", w.readCommittedRecords)
	w.rereadReminders(consuming)
	i.expectWithin(ctx, 2*time.Minute, "stuck-queue", w.readQueues)
	stopConsuming()
	w.consuming.Wait()
	w.stopPrograms()
	i.expectWithin(ctx, 30*time.Second, "unreadable-commits", func(ctx context.Context) error {
		return w.readCommitted(ctx, i.cluster.admin)
	})
	return until, ctx.Err()
}

// expectWithin runs f after the last fault. It reports a violation if f fails or takes longer than limit.
func (i *injector) expectWithin(ctx context.Context, limit time.Duration, kind string, f func(context.Context) error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := f(limited); err != nil {
		i.cluster.violation(kind, "check failed (time limit %v): %v", limit, err)
	}
}
