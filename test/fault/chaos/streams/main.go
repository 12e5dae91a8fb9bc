// Command streams kills instances of a stream processing application at random, and checks that no input is lost.
// Three instances process records from a Gregor node on this machine. They are killed one at a time or all at once,
// and restart either immediately or after other instances have taken over their tasks. They restart with or without
// their local state. Sometimes they are shut down gracefully, or are paused or cut off for longer than their session.
// Each has its own network namespace, so the command needs Linux and root.
//
// Without -at-least-once, each input must also take effect only once, and the results must equal those that Kafka Streams
// for Java computes from the same inputs without faults.
//
// The command exits with status 0 only if the results are correct. The seed determines the faults, but not exactly when
// they happen. "make streams-kills" runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/network"
)

var (
	gregor      = flag.String("gregor", "bin/gregor", "path to the gregor binary")
	duration    = flag.Duration("duration", 10*time.Minute, "how long to inject faults")
	seed        = flag.Uint64("seed", 0, "random seed for faults; 0 picks one")
	rate        = flag.Int("rate", 500, "inputs per second")
	atLeastOnce = flag.Bool("at-least-once", false, "run without transactions, and check only that no input is lost")
	classic     = flag.Bool("classic", false, "use the classic group protocol")
	classPath   = flag.String("class-path", "", "class path of Kafka Streams, unless -at-least-once is set")
)

func main() {
	flag.Parse()
	log.SetFlags(0)
	if args := flag.Args(); len(args) == 3 && args[0] == "instance" {
		if err := instance(args[1], args[2]); err != nil {
			log.Fatal("instance: ", err)
		}
		return
	}
	for *seed == 0 {
		*seed = rand.Uint64N(1_000_000_000)
	}
	fmt.Printf("seed %d, %v, %d inputs per second\n", *seed, *duration, *rate)
	if err := run(); err != nil {
		log.Fatal("FAILED: ", err)
	}
}

// testRun is the state of a run.
type testRun struct {
	dir        string
	broker     string
	random     *rand.Rand
	instances  [3]*harness.Process
	network    *network.Network
	brokerHost *network.Host
	hosts      [3]*network.Host
	checker    *checker
	counts     map[string]int // number of injected faults, by name
}

func run() (err error) {
	dir, err := os.MkdirTemp("", "streams-kills")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	d := &testRun{dir: dir, random: rand.New(rand.NewPCG(*seed, 0)), checker: newChecker(), counts: map[string]int{}}
	d.network = network.New(*seed)
	defer d.network.Close()
	node, err := d.launchNode()
	if err != nil {
		return err
	}
	defer node.Process.Kill()
	client, err := d.newClient(kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
	if err != nil {
		return err
	}
	defer client.Close()
	ping := func() error { return client.Ping(context.Background()) }
	if err := node.Process.Await(context.Background(), harness.Patience, ping); err != nil {
		return err
	}
	if err := prepare(client); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	reading, sending := make(chan error, 1), make(chan error, 1)
	go func() { reading <- d.checker.read(ctx, d.newClient) }()
	working, enough := context.WithTimeout(ctx, *duration)
	defer enough()
	go func() { sending <- d.send(working, client) }()
	defer d.killAll()
	if err := d.injectFaults(working); err != nil {
		return err
	}
	if err := <-sending; err != nil {
		return err
	}
	if err := d.waitForResults(reading); err != nil {
		return err
	}
	if !*atLeastOnce { // there must be no more results
		time.Sleep(5 * time.Second)
		if _, _, err := d.checker.missing(); err != nil {
			return err
		}
	}
	if err := d.checkStores("of the running instances"); err != nil {
		return err
	}
	for i := range d.instances {
		if err := d.stop(i); err != nil {
			return fmt.Errorf("instance %d did not shut down properly: %w", i, err)
		}
	}
	if err := d.checkRestore(); err != nil {
		return err
	}
	fmt.Println("faults:", d.counts)
	fmt.Println(d.checker.summary())
	if *atLeastOnce {
		return nil
	}
	cancel()
	if err := <-reading; err != nil {
		return err
	}
	return d.compareWithJava(client, &d.checker.output)
}

// launchNode makes the hosts, and starts the node on its own.
func (d *testRun) launchNode() (node *harness.Broker, err error) {
	for i := range d.hosts {
		if d.hosts[i], err = d.network.Add(); err != nil {
			return nil, err
		}
	}
	if d.brokerHost, err = d.network.Add(); err != nil {
		return nil, err
	}
	d.broker = d.brokerHost.Address().String() + ":9092"
	node = &harness.Broker{Binary: *gregor, Dir: filepath.Join(d.dir, "node"), Address: d.broker, Wrapper: d.brokerHost.Enter()}
	node.Set("log.cleaner.backoff.ms=1000")
	return node, node.Launch("--insecure", "--log-level", "warn")
}

func (d *testRun) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(d.broker), kgo.Dialer(d.brokerHost.Dial))...)
}

func nameOf(key string) string { return "name of " + key }

// keys is the number of rows in the table that inputs are joined with.
const keys = 97

// prepare creates the topics and fills the table.
func prepare(client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	made, err := kadm.NewClient(client).CreateTopics(ctx, 4, 1, nil, lines.Name(), names.Name(), copies.Name(), joined.Name(), sets.Name(), totals.Name())
	if err := errors.Join(err, made.Error()); err != nil {
		return err
	}
	for i := range keys {
		key := strconv.Itoa(i)
		r := &kgo.Record{Topic: names.Name(), Key: []byte(key), Value: []byte(nameOf(key))}
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// send sends inputs at the configured rate.
func (d *testRun) send(ctx context.Context, client *kgo.Client) error {
	var failed error
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil && failed == nil {
		<-tick.C
		for range *rate / 20 {
			n := d.checker.send()
			client.Produce(context.Background(), &kgo.Record{Topic: lines.Name(), Key: []byte(strconv.Itoa(n % keys)), Value: []byte(strconv.Itoa(n))},
				func(_ *kgo.Record, err error) { failed = errors.Join(failed, err) })
		}
		if err := client.Flush(context.Background()); err != nil {
			return err
		}
	}
	return failed
}

func (d *testRun) stateDir(i int) string { return filepath.Join(d.dir, fmt.Sprint("instance-", i)) }

func (d *testRun) start(i int) (err error) {
	line := append(d.hosts[i].Enter(), os.Args[0], fmt.Sprint("-at-least-once=", *atLeastOnce), fmt.Sprint("-classic=", *classic),
		"instance", d.broker, d.stateDir(i))
	c := exec.Command(line[0], line[1:]...)
	c.Stderr = os.Stderr
	d.instances[i], err = harness.Start(c, "")
	return err
}

// kill kills an instance. It returns an error if the instance had already exited.
func (d *testRun) kill(i int) error {
	c := d.instances[i]
	if c == nil {
		return nil
	}
	d.instances[i] = nil
	if !c.Running() {
		return fmt.Errorf("instance %d exited unexpectedly: %v", i, c.Command.ProcessState)
	}
	c.Kill()
	return nil
}

// stop shuts an instance down and waits until it has exited.
func (d *testRun) stop(i int) error {
	c := d.instances[i]
	if c == nil {
		return nil
	}
	d.instances[i] = nil
	err := c.Stop(harness.Patience)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Sys().(syscall.WaitStatus).Signal() == syscall.SIGTERM {
		return nil // it had only just started, and did not handle the signal yet
	}
	return err
}

func (d *testRun) killAll() {
	for i := range d.instances {
		_ = d.kill(i) // the run has failed, or the instances have exited
	}
}

// waitForResults waits until all results have arrived.
func (d *testRun) waitForResults(reading <-chan error) error {
	return harness.AwaitEvery(context.Background(), time.Second, 3*time.Minute, func() error {
		count, example, err := d.checker.missing()
		if err != nil {
			return harness.Permanent(err)
		}
		if count == 0 {
			return nil
		}
		select {
		case err := <-reading:
			return harness.Permanent(fmt.Errorf("the reader of the results has stopped: %w", err))
		default:
			return fmt.Errorf("%d results are missing, for example: %s", count, example)
		}
	})
}
