//go:build integration

// Package operations puts real processes through an operator's bad days: damaged files, full disks, lost nodes. Each
// test runs the remedy that Gregor or its guide prints, and then looks for every acknowledged record. "make operations"
// runs the tests. With -v, they print the commands and their output.
package operations

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
)

var binary = flag.String("gregor", "../../bin/gregor", "path of the gregor binary, which must be called gregor")

// patience bounds every wait. It only turns a hang into a failure.
const patience = 90 * time.Second

// cluster is a set of nodes, and the records that they have acknowledged.
type cluster struct {
	*testing.T
	home  string
	nodes []*node
	acked map[position]string
	env   []string // for nodes and commands
	login []kgo.Opt
}

// position identifies a record.
type position struct {
	topic     string
	partition int32
	offset    int64
}

// node is a node's command line, and its process while it runs. Tests may change the fields between starts.
type node struct {
	c                  *cluster
	dir, address, http string
	flags              []string // for gregor start, besides --data-dir, --listen and --http
	wrapper            []string // a command that runs gregor, such as prlimit

	process *exec.Cmd
	exited  chan struct{}
	log     *transcript // of the latest process
}

type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (t *transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// newCluster returns a cluster without nodes.
func newCluster(t *testing.T) *cluster {
	return &cluster{T: t, home: t.TempDir(), acked: map[position]string{}}
}

// startCluster starts nodes as the guide does: the first without --join. It returns when the cluster is healthy.
func startCluster(t *testing.T, size int, flags ...string) *cluster {
	t.Helper()
	c := newCluster(t)
	c.add(flags...).start()
	for range size - 1 {
		c.add(append(slices.Clone(flags), "--join", c.nodes[0].address)...).start()
	}
	c.awaitHealthy()
	return c
}

// withOneAndThreeNodes runs a test twice, in parallel with other tests.
func withOneAndThreeNodes(t *testing.T, test func(t *testing.T, size int)) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("nodes=%d", size), func(t *testing.T) {
			t.Parallel()
			test(t, size)
		})
	}
}

// add adds a node, but does not start it.
func (c *cluster) add(flags ...string) *node {
	n := &node{c: c, dir: filepath.Join(c.home, fmt.Sprintf("data-%d", len(c.nodes))), address: porttest.Address(), http: porttest.Address(), flags: flags}
	c.nodes = append(c.nodes, n)
	return n
}

// environment is that of a user's shell, with gregor on the path.
func (c *cluster) environment() []string {
	path, err := filepath.Abs(*binary)
	c.check(err)
	return append([]string{"HOME=" + c.home, "PATH=" + filepath.Dir(path) + ":" + os.Getenv("PATH"), "GREGOR_BOOTSTRAP=" + strings.Join(c.addresses(), ",")}, c.env...)
}

// addresses returns the addresses of the running nodes, or of all nodes if none is running.
func (c *cluster) addresses() (addresses []string) {
	anyRunning := slices.ContainsFunc(c.nodes, (*node).running)
	for _, n := range c.nodes {
		if n.running() || !anyRunning {
			addresses = append(addresses, n.address)
		}
	}
	return addresses
}

// launch starts the node's process with extra flags for this start only. It does not wait for the node.
func (n *node) launch(flags ...string) {
	n.c.Helper()
	path, err := filepath.Abs(*binary)
	n.c.check(err)
	n.launchCommand(slices.Concat(n.wrapper, []string{path, "start", "--data-dir", n.dir, "--listen", n.address, "--http", n.http}, n.flags, flags))
}

// launchCommand is like launch, but takes the whole command line.
func (n *node) launchCommand(arguments []string) {
	n.c.Helper()
	process, exited, log := exec.Command(arguments[0], arguments[1:]...), make(chan struct{}), new(transcript)
	process.Env, process.Dir, process.Stdout, process.Stderr = n.c.environment(), n.c.home, log, log
	n.c.check(process.Start())
	n.process, n.exited, n.log = process, exited, log
	go func() {
		_ = process.Wait() // tests read the exit status from ProcessState
		close(exited)
	}()
	n.c.Cleanup(func() {
		_ = process.Process.Kill() // fails if the process has exited
		<-exited
		if text := log.String(); n.c.Failed() {
			// Not Logf, which would bury the reason for the failure under the nodes' logs.
			fmt.Printf("%s: %s\n%s\n", n.c.Name(), strings.Join(arguments, " "), text[max(len(text)-12000, 0):])
		}
	})
}

// start launches the node, and waits until it is ready.
func (n *node) start(flags ...string) *node {
	n.c.Helper()
	n.launch(flags...)
	n.awaitReady()
	return n
}

func (n *node) awaitReady() {
	n.c.Helper()
	n.c.eventually("the node at "+n.address+" is ready", func() bool {
		if !n.running() {
			n.c.Fatalf("the node at %s has exited", n.address)
		}
		status, _ := n.get("/readyz")
		return status == http.StatusOK
	})
}

func (n *node) running() bool {
	if n.process == nil {
		return false
	}
	select {
	case <-n.exited:
		return false
	default:
		return true
	}
}

// awaitExit waits until the process has exited, and returns its output.
func (n *node) awaitExit() string {
	n.c.Helper()
	n.c.eventually("the node at "+n.address+" has exited", func() bool { return !n.running() })
	return n.log.String()
}

// refuses launches the node, expects it to exit with an error, and returns its output.
func (n *node) refuses(flags ...string) string {
	n.c.Helper()
	n.launch(flags...)
	out := n.awaitExit()
	if n.process.ProcessState.Success() {
		n.c.Fatalf("the node exited with status 0")
	}
	n.c.Logf("gregor start\n%s", out)
	return out
}

// stop shuts the node down cleanly.
func (n *node) stop() {
	n.c.Helper()
	n.c.check(n.process.Process.Signal(syscall.SIGTERM))
	n.awaitExit()
}

func (n *node) kill() {
	n.c.Helper()
	n.c.check(n.process.Process.Kill())
	n.awaitExit()
}

// get requests a path from the node's HTTP port. The status is 0 if the node does not answer.
func (n *node) get(path string) (status int, body string) {
	scheme, roots := "http://", x509.NewCertPool()
	if authority, _ := os.ReadFile(n.dir + "/secrets/ca.pem"); roots.AppendCertsFromPEM(authority) {
		scheme = "https://"
	}
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}}
	response, err := client.Get(scheme + n.http + path)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body) // a short body fails the caller's check
	return response.StatusCode, string(data)
}

// try runs a command line in a shell, and returns all that it printed.
func (c *cluster) try(command string) (string, error) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	process := exec.CommandContext(ctx, "sh", "-c", command)
	process.Env, process.Dir, process.WaitDelay = c.environment(), c.home, time.Second
	out, err := process.CombinedOutput()
	c.Logf("$ %s\n%s", command, out)
	return string(out), err
}

// run is like try, but formats the command line, and ends the test if the command fails.
func (c *cluster) run(format string, arguments ...any) string {
	c.Helper()
	out, err := c.try(fmt.Sprintf(format, arguments...))
	c.check(err)
	return out
}

// find returns the first match of a regular expression, or of its group if it has one. Tests use it to take a command
// out of a message. Any run of white space in the text counts as one space, because messages are wrapped.
func (c *cluster) find(text, expression string) string {
	c.Helper()
	match := regexp.MustCompile(expression).FindStringSubmatch(strings.Join(strings.Fields(text), " "))
	if match == nil {
		c.Fatalf("no match for %q in:\n%s", expression, text)
	}
	return match[len(match)-1]
}

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) eventually(what string, condition func() bool) {
	c.Helper()
	for deadline, pause := time.Now().Add(patience), 20*time.Millisecond; !condition(); pause = min(pause*3/2, time.Second) {
		if time.Now().After(deadline) {
			c.Fatalf("gave up waiting until %s", what)
		}
		time.Sleep(pause)
	}
}

func (c *cluster) awaitHealthy() {
	c.Helper()
	c.eventually("the cluster is healthy", c.succeeds("gregor status --timeout 5s"))
}

// succeeds returns a condition for eventually.
func (c *cluster) succeeds(command string) func() bool {
	return func() bool {
		_, err := c.try(command)
		return err == nil
	}
}

// awaitProblem waits until gregor status fails and prints the given words, and returns its output.
func (c *cluster) awaitProblem(words string) (out string) {
	c.Helper()
	c.eventually("gregor status says "+words, func() bool {
		var err error
		out, err = c.try("gregor status --timeout 5s")
		return err != nil && strings.Contains(strings.Join(strings.Fields(out), " "), words)
	})
	return out
}

// client returns a Kafka client for the running nodes. The caller closes it.
func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	c.Helper()
	client, err := kgo.NewClient(slices.Concat(c.login, []kgo.Opt{kgo.AlwaysRetryEOF(), kgo.SeedBrokers(c.addresses()...), kgo.MetadataMinAge(100 * time.Millisecond)}, options)...)
	c.check(err)
	return client
}

var lastValue atomic.Int64

// produce writes distinct records of at least the given size to a topic's partitions in turn, in uncompressed batches
// of at most 16 KiB, and remembers them. It ends the test unless all are acknowledged.
func (c *cluster) produce(topic string, count, size int) {
	c.Helper()
	c.check(c.tryProduce(topic, count, size, patience))
}

// tryProduce is like produce, but returns the first error.
func (c *cluster) tryProduce(topic string, count, size int, timeout time.Duration) error {
	c.Helper()
	client := c.client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(int32(max(16<<10, size+1024))))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	defer context.AfterFunc(ctx, client.Close)() // an idempotent producer ignores the context of a record that it has sent
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%-*d", size, lastValue.Add(1))}
	}
	results := client.ProduceSync(ctx, records...)
	for _, result := range results {
		if r := result.Record; result.Err == nil {
			c.acked[position{topic, r.Partition, r.Offset}] = string(r.Value)
		}
	}
	return results.FirstErr()
}

// lost reads a whole topic, and returns the acknowledged records that it does not hold at their offsets, in order.
func (c *cluster) lost(topic string) (lost []position) {
	c.Helper()
	read := c.read(topic)
	for at, value := range c.acked {
		if at.topic == topic && read[at] != value {
			lost = append(lost, at)
		}
	}
	slices.SortFunc(lost, func(a, b position) int {
		if a.partition != b.partition {
			return int(a.partition - b.partition)
		}
		return int(a.offset - b.offset)
	})
	return lost
}

// read returns all records of a topic.
func (c *cluster) read(topic string) map[position]string {
	c.Helper()
	client := c.client(kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond))
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), patience)
	defer cancel()
	var starts, ends kadm.ListedOffsets
	c.eventually("all partitions of "+topic+" have offsets", func() bool {
		var err1, err2 error
		starts, err1 = kadm.NewClient(client).ListStartOffsets(ctx, topic)
		ends, err2 = kadm.NewClient(client).ListEndOffsets(ctx, topic)
		return err1 == nil && err2 == nil && len(ends[topic]) > 0 && starts.Error() == nil && ends.Error() == nil
	})
	unread := map[int32]int64{}
	for partition, end := range ends[topic] {
		if end.Offset > starts[topic][partition].Offset {
			unread[partition] = end.Offset
		}
	}
	read := map[position]string{}
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			c.Fatalf("cannot read %s up to the offsets %v: %v", topic, unread, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			read[position{topic, r.Partition, r.Offset}] = string(r.Value)
			if r.Offset+1 >= unread[r.Partition] {
				delete(unread, r.Partition)
			}
		}
	}
	return read
}

// expectAll fails the test unless the topics hold every acknowledged record.
func (c *cluster) expectAll(topics ...string) {
	c.Helper()
	for _, topic := range topics {
		if lost := c.lost(topic); len(lost) > 0 {
			c.Errorf("%d acknowledged records of %s are lost, from %v to %v", len(lost), topic, lost[0], lost[len(lost)-1])
		}
	}
}
