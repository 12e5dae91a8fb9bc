package released

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/test/harness"
)

// patience bounds every wait. It only turns a hang into a failure.
const patience = time.Minute

// node is a running node, of a release or of today's code, and a client of it.
type node struct {
	*testing.T
	format    int // of the data that the node was started with
	log       *nodeLog
	addresses []string // of the listeners, in the order of the flags
	url       string
	client    *kgo.Client
	admin     *kadm.Client
}

// startArguments returns the command line for a node with data of the given format in dir. Nothing expires on such a
// node, so the tests give the same result in any year.
func startArguments(format int, dir string) []string {
	b := harness.Broker{Dir: filepath.Join(dir, "data"), Address: "127.0.0.1:0", HTTP: "127.0.0.1:0", Flags: []string{"--log-format", "json"}}
	const never, century = "2147483647", "3153600000000"
	settings := []string{
		"log.retention.ms=-1", "offsets.retention.minutes=" + never, "offsets.retention.check.interval.ms=" + never,
		"log.retention.check.interval.ms=" + never, "offsets.topic.num.partitions=2", "group.initial.rebalance.delay.ms=0",
	}
	if format > 1 {
		b.Flags = append(b.Flags, "--listen", "SASL_PLAINTEXT://127.0.0.1:0", "--extra-data-dir", filepath.Join(dir, "second"))
		settings = append(settings, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
			"delegation.token.secret.key=secret", "delegation.token.expiry.check.interval.ms="+never,
			"delegation.token.max.lifetime.ms="+century, "delegation.token.expiry.time.ms="+century,
			"transaction.abort.timed.out.transaction.cleanup.interval.ms="+never, "transaction.remove.expired.transaction.cleanup.interval.ms="+never,
			"transaction.state.log.num.partitions=2", "share.coordinator.state.topic.num.partitions=2", "connector.files.dir="+dir)
		for _, protocol := range []string{"consumer", "share", "streams"} {
			settings = append(settings, "group."+protocol+".max.session.timeout.ms="+never, "group."+protocol+".session.timeout.ms="+never)
		}
	}
	if format > 2 {
		b.Flags = append(b.Flags, "--bucket", bucketURL(dir), "--bucket-key", bucketKeyFile(dir))
		settings = append(settings, "remote.log.manager.task.interval.ms=200", "link.sync.interval.ms=200", "key.index.memory.bytes=1024")
	}
	b.Set(settings...)
	return b.Arguments()
}

// promptRetention has the flags with which a node soon removes the files of expired and uploaded segments. Such a node
// also forgets old producers.
var promptRetention = []string{"--set", "log.retention.check.interval.ms=200", "--set", "log.segment.delete.delay.ms=0"}

// startToday runs today's code on the data in dir, until the test ends.
func startToday(t *testing.T, format int, dir string, flags ...string) *node {
	log, exited := runToday(t, slices.Concat(startArguments(format, dir), []string{"--set", "log.cleaner.enable=false"}, flags))
	return awaitNode(t, format, log, exited)
}

// runToday runs "gregor start" of today's code with any arguments, until the test ends.
func runToday(t *testing.T, arguments []string) (*nodeLog, <-chan struct{}) {
	log, root := new(nodeLog), cli.Root(builtin.Plugins)
	root.SetArgs(arguments)
	root.SetErr(log)
	ctx, stop := context.WithCancel(context.Background())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		if err := root.ExecuteContext(ctx); err != nil {
			t.Errorf("gregor start: %v", err)
		}
	}()
	t.Cleanup(func() { stop(); <-exited })
	return log, exited
}

// awaitNode waits until the node serves, and connects to it.
func awaitNode(t *testing.T, format int, log *nodeLog, exited <-chan struct{}) *node {
	n := awaitServing(t, log, exited)
	n.format, n.client = format, n.connect()
	n.admin = kadm.NewClient(n.client)
	return n
}

// awaitServing waits until the node logs its addresses.
func awaitServing(t *testing.T, log *nodeLog, exited <-chan struct{}) *node {
	n := &node{T: t, log: log}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the node's warnings and errors:\n%s", strings.Join(log.problems(), ""))
		}
	})
	n.eventually("the node serves", func() bool {
		select {
		case <-exited:
			t.Fatalf("the node has exited:\n%s", log)
		default:
		}
		for line := range strings.Lines(log.String()) {
			var entry struct{ Msg, Listeners, HTTP string }
			if json.Unmarshal([]byte(line), &entry) == nil && entry.Msg == "serving" {
				n.addresses, n.url = strings.Fields(strings.Trim(entry.Listeners, "[]")), "http://"+strings.TrimPrefix(entry.HTTP, "http://")
			}
		}
		return n.url != ""
	})
	return n
}

type nodeLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *nodeLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *nodeLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *nodeLog) problems() []string {
	return slices.DeleteFunc(slices.Collect(strings.Lines(l.String())), func(line string) bool { return strings.Contains(line, `"level":"INFO"`) })
}

// connect returns a client that is closed when the test ends.
func (n *node) connect(options ...kgo.Opt) *kgo.Client {
	client := must(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(n.addresses[0]), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10 * time.Millisecond), kgo.FetchMaxWait(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond })}, options...)...))(n)
	n.Cleanup(client.Close)
	return client
}

// asAlice returns a client that logs in as the stored user.
func (n *node) asAlice() *kadm.Client {
	return kadm.NewClient(n.connect(kgo.SeedBrokers(n.addresses[1]), kgo.SASL(alice.AsSha256Mechanism())))
}

// ctx returns a context for one step.
func (n *node) ctx() context.Context {
	ctx, cancel := context.WithTimeout(n.Context(), patience)
	n.Cleanup(cancel)
	return ctx
}

// failer is a test, or a node of a test.
type failer interface {
	Helper()
	Fatal(...any)
}

// must returns a function that ends a test if err is not nil, and otherwise returns v.
func must[T any](v T, err error) func(failer) T {
	return func(t failer) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t failer, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) eventually(what string, condition func() bool) {
	n.Helper()
	harness.Eventually(n.T, what, condition)
}

func (n *node) request(r kmsg.Request) kmsg.Response {
	n.Helper()
	return must(n.client.Request(n.ctx(), r))(n)
}

// streamsRequest sends a request for a streams group, which the client cannot route by itself.
func (n *node) streamsRequest(group string, r kmsg.Request) kmsg.Response {
	n.Helper()
	must(n.admin.FetchOffsets(n.ctx(), group))(n) // waits until the coordinator has loaded the group
	return must(n.client.SeedBrokers()[0].Request(n.ctx(), r))(n)
}

// try sends an HTTP request, such as "GET /metrics".
func (n *node) try(request, body string) (status int, text string) {
	n.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := must(http.NewRequestWithContext(n.ctx(), method, n.url+path, strings.NewReader(body)))(n)
	r.Header.Set("Content-Type", "application/json")
	response := must(http.DefaultClient.Do(r))(n)
	defer response.Body.Close()
	return response.StatusCode, string(must(io.ReadAll(response.Body))(n))
}

// call is like try, but the request has to succeed.
func (n *node) call(request, body string) string {
	n.Helper()
	status, text := n.try(request, body)
	if status >= 300 {
		n.Fatalf("%s: %d %s", request, status, text)
	}
	return text
}

// gregor runs a command of today's code, and returns its output.
func gregor(t *testing.T, args ...string) string {
	t.Helper()
	var out, errors strings.Builder
	if status := cli.Main(builtin.Plugins, command.ProcessEnvironment(), args, strings.NewReader(""), &out, &errors); status != 0 {
		t.Fatalf("gregor %s: status %d\n%s", strings.Join(args, " "), status, &errors)
	}
	return out.String()
}

// command runs a command of today's code on the node, and returns its output.
func (n *node) command(args ...string) string {
	n.Helper()
	return gregor(n.T, append(args, "-b", n.addresses[0])...)
}

func decode[T any](t failer, text string) (v T) {
	t.Helper()
	check(t, json.Unmarshal([]byte(text), &v))
	return v
}

// leaves visits the scalars, and the empty arrays and objects, in a JSON value. Their paths are like those of jq.
func leaves(path string, v any, visit func(path string, leaf any)) {
	if object, ok := v.(map[string]any); ok && len(object) > 0 {
		for _, key := range slices.Sorted(maps.Keys(object)) {
			leaves(path+"."+key, object[key], visit)
		}
	} else if array, ok := v.([]any); ok && len(array) > 0 {
		for i, element := range array {
			leaves(fmt.Sprintf("%s[%d]", path, i), element, visit)
		}
	} else {
		visit(path, v)
	}
}
