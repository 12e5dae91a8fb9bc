// Command abuse attacks a node with requests that any Kafka client can send, and with host faults. Meanwhile,
// a well-behaved client produces and consumes. The node must stay within its memory limit, lose no acknowledged record,
// and serve that client as if nothing had happened. See README.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	program  = flag.String("gregor", "bin/gregor", "the binary to test")
	only     = flag.String("attacks", "", "comma-separated list of attacks to run; * matches any text")
	limitMB  = flag.Int("memory", 512, "memory limit of the node in MB")
	duration = flag.Duration("duration", 5*time.Second, "how long each attack's clients send requests")

	crowdMemoryMB = flag.Int("crowd-memory", baseMemoryMB, "memory limit of the node in MB for the attacks crowd-*, whose crowds grow with it")
	crowdDuration = flag.Duration("crowd-duration", 30*time.Second, "how long a crowd stays once it has connected")
	crowdScale    = flag.Float64("crowd-scale", 1, "factor for the number of clients in each crowd")

	// The attacks run in a separate process, so that they do not disturb the measurements of the well-behaved client.
	child   = flag.String("attack", "", "internal: run only this attack's clients against the node at -address")
	address = flag.String("address", "", "with -attack: HOST:PORT of the node")
	admins  = flag.String("settings", "", "with -attack: the admin's client settings file, for a secure node")
	web     = flag.String("http", "", "with -attack: HOST:PORT of the node's HTTP server")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if *child != "" {
		os.Exit(runChild(ctx))
	}
	failed, err := runAll(ctx, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "abuse:", err)
		os.Exit(2)
	}
	if failed > 0 {
		fmt.Printf("the node did not withstand %d attacks\n", failed)
		os.Exit(1)
	}
	fmt.Println("the node withstood all attacks")
}

// runAll runs the attacks and prints a table of their results. On an error, it stops early and prints the results so
// far.
func runAll(ctx context.Context, out io.Writer) (failed int, err error) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "attack\toutcome\tpeak MB\tbefore p50/p99/max ms\tduring\tafter\tlost")
	chosen := strings.Split(cmp.Or(*only, "*"), ",")
	for _, name := range chosen {
		if !slices.ContainsFunc(attacks, func(a attack) bool { return a.matches(name) }) {
			return 0, fmt.Errorf("unknown attack %q", name)
		}
	}
	for _, a := range attacks {
		if !slices.ContainsFunc(chosen, a.matches) {
			continue
		}
		fmt.Fprintf(os.Stderr, "%s: %s\n", a.name, a.about)
		r, err := runAttack(ctx, a)
		for n := 1; err == nil && r.diskStalled && n < maxAttempts; n++ {
			fmt.Fprintf(os.Stderr, "%s: %s; retrying because the machine stalled (syncing a test file took %v)\n",
				a.name, strings.Join(r.harm, "; "), r.slowestSync.Round(time.Millisecond))
			if r, err = runAttack(ctx, a); err == nil {
				r.retries = n
			}
		}
		if err != nil {
			return failed, errors.Join(fmt.Errorf("%s: %w", a.name, err), table.Flush())
		}
		if len(r.harm) > 0 {
			failed++
			fmt.Fprintf(os.Stderr, "%s: %s\n", a.name, strings.Join(r.harm, "; "))
		}
		fmt.Fprintf(table, "%s\t%s\t%d\t%v\t%v\t%v\t%d\n", a.name, r.outcome(), r.peakMB, r.before, r.during, r.after, r.lost)
	}
	return failed, table.Flush()
}

// result describes how an attack affected the node and the well-behaved client.
type result struct {
	harm                  []string
	peakMB                int
	before, during, after latencies
	lost                  int
	slowestSync           time.Duration // slowest sync of the test file; see the disk type
	// diskStalled is set if the only harm is high latency, and slowestSync shows that the disk was slow.
	diskStalled bool
	retries     int
}

func (r *result) outcome() string {
	switch {
	case len(r.harm) > 0:
		return "FAILED: " + r.harm[0]
	case r.retries > 0:
		return fmt.Sprint("held in attempt ", r.retries+1)
	}
	return "held"
}

// maxAttempts is how many times an attack may run if the disk stalls. Retries cannot hide an attack that itself slows
// down the disk, because the node then fails on every attempt.
const maxAttempts = 3

// recovery is how long the client's latency may take to return to normal after an attack.
const recovery = 5 * time.Second

// runAttack starts a node and a client, runs one attack, and compares the client's latency before, during and after it.
func runAttack(ctx context.Context, a attack) (*result, error) {
	n, err := startNode(ctx, a)
	if err != nil {
		return nil, err
	}
	defer n.close()
	t, err := n.target(a.secure)
	if err != nil {
		return nil, err
	}
	options, err := clientOptions(a, t)
	if err != nil {
		return nil, err
	}
	c, err := newClient(ctx, n.Address, options...)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if a.isCell() {
		if err := prepareCell(ctx, a, n, t); err != nil {
			return nil, err
		}
	}
	others, err := connectBystanders(ctx, a, n, t)
	if err != nil {
		return nil, err
	}
	defer others.close()
	d, err := watchDisk()
	if err != nil {
		return nil, err
	}
	defer d.close()
	r := new(result)
	time.Sleep(time.Second) // let the client's connections and the node's caches warm up
	r.before = c.measure(ctx, 3*time.Second)
	d.slowestSync() // forget earlier syncs

	ended := make(chan error, 1)
	began := time.Now()
	others.start(ctx)
	go func() { ended <- a.start(ctx, n) }()
	r.during = c.measureUntil(ctx, ended, a.duration()+30*time.Second)
	if r.during.attack != nil {
		r.harm = append(r.harm, r.during.attack.Error())
	}
	fmt.Fprintf(os.Stderr, "%s: ended after %v\n", a.name, time.Since(began).Round(100*time.Millisecond))
	others.stop()
	others.report(a.name)
	fmt.Fprintf(os.Stderr, "%s: %v\n", a.name, &n.charges)

	// Latency is back to normal once its p99 over one second is at or below the threshold.
	threshold := max(5*r.before.p99(), 50*time.Millisecond)
	recovered := harness.Until("the latency is normal", func() bool {
		r.after = c.measure(ctx, time.Second)
		return r.after.p99() <= threshold
	})
	_ = harness.AwaitEvery(ctx, 0, recovery, recovered) // r.after is judged below
	r.slowestSync = d.slowestSync()
	r.judgeLatency(a, threshold)
	delays := others.delays()
	r.harm = append(r.harm, delays...)
	late := len(r.harm)
	r.harm = append(r.harm, others.failures()...)
	r.judgeNode(ctx, a, n, c)

	slowSync := threshold / 2
	if len(delays) > 0 {
		slowSync = burstPause / 2
	}
	isOnlyLate := late > 0 && late == len(r.harm) && r.during.attack == nil
	r.diskStalled = isOnlyLate && r.slowestSync > slowSync
	if len(r.harm) > 0 {
		n.printLog()
	}
	return r, nil
}

// clientOptions returns the options with which the well-behaved client reaches the node.
func clientOptions(a attack, t *target) ([]kgo.Opt, error) {
	switch {
	case a.isCell():
		return []kgo.Opt{kgo.Dialer(t.connectTo)}, nil
	case a.secure:
		return asAdmin(t.settings)
	}
	return nil, nil
}

// judgeLatency notes the harm to the well-behaved client's latency. The threshold applies to its p99.
func (r *result) judgeLatency(a attack, threshold time.Duration) {
	if longest := r.during.quantile(1); a.completes && longest > burstPause {
		r.harm = append(r.harm, fmt.Sprintf("a record took %v during the attack, want at most %v", longest.Round(time.Millisecond), burstPause))
	}
	if a.fault == nil && !a.completes && r.during.p99() > threshold {
		r.harm = append(r.harm, fmt.Sprintf("p99 during the attack is %v, want at most %v",
			r.during.p99().Round(time.Millisecond), threshold.Round(time.Millisecond)))
	}
	if r.after.p99() > threshold {
		r.harm = append(r.harm, fmt.Sprintf("p99 after the attack is %v, want at most %v",
			r.after.p99().Round(time.Millisecond), threshold.Round(time.Millisecond)))
	}
}

// judgeNode notes whether the node has stopped, exceeded its memory limit or lost records.
func (r *result) judgeNode(ctx context.Context, a attack, n *node, c *client) {
	r.peakMB = max(n.peakMB(), n.charges.peakMB())
	if r.peakMB > a.memoryMB() {
		r.harm = append(r.harm, fmt.Sprintf("used %d MB of memory, more than the limit of %d MB", r.peakMB, a.memoryMB()))
	}
	if a.isCell() && !n.charges.includeSockets() {
		r.harm = append(r.harm, "cannot measure the node's socket buffers: run as root, on a kernel whose cgroups count them")
	}
	if !n.Running() {
		r.harm = append(r.harm, "the node has stopped")
		return
	}
	var err error
	if r.lost, err = c.lost(ctx); err != nil {
		r.harm = append(r.harm, err.Error())
	} else if r.lost > 0 {
		r.harm = append(r.harm, fmt.Sprintf("lost %d acknowledged records", r.lost))
	}
}

// startChild runs an attack's clients in a separate low-priority process, because real attackers do not compete for the
// node's CPUs.
func startChild(ctx context.Context, a *attack, n *node) error {
	ctx, cancel := context.WithTimeout(ctx, a.duration()+20*time.Second)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	niceness := "15"
	if a.completes { // a client that gets no CPU time stalls in the middle of its requests
		niceness = "0"
	}
	line := []string{"nice", "-n", niceness, self, "-attack", a.name, "-address", n.Address, "-http", n.HTTP, "-settings", n.settings()}
	flag.Visit(func(f *flag.Flag) { line = append(line, "-"+f.Name+"="+f.Value.String()) })
	if n.site != nil {
		line = append(n.site.local.Enter(), line...)
	}
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Stderr = os.Stderr
	reason, err := cmd.Output()
	if err != nil && len(reason) > 0 {
		return errors.New(strings.TrimSpace(string(reason)))
	}
	return err
}

// errNoEffect means that an attack did not get far enough to test anything.
var errNoEffect = errors.New("the attack had no effect")

// runChild runs an attack's clients. If they fail, it prints the reason to the standard output.
func runChild(ctx context.Context) int {
	for _, a := range attacks {
		if a.name == *child {
			ctx, cancel := context.WithTimeout(ctx, a.duration())
			defer cancel()
			err := runClients(ctx, a)
			if err != nil && (ctx.Err() == nil || a.completes) || errors.Is(err, errNoEffect) {
				fmt.Println(err)
				return 1
			}
			return 0
		}
	}
	fmt.Fprintf(os.Stderr, "abuse: unknown attack %q\n", *child)
	return 2
}

func runClients(ctx context.Context, a attack) error {
	t := &target{address: *address, http: *web, settings: *admins}
	if a.secure {
		if err := t.loadCertificate(); err != nil {
			return err
		}
	}
	return a.clients(ctx, t)
}
