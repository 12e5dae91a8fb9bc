package plugin_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	program "github.com/gregorhq/gregor/connect/plugin"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/plugin"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// The test binary can also run as a plugin, or as a node that uses the plugin. Its file name selects the mode.
const (
	pluginName   = "gregor-connector-test"
	checkingName = "gregor-connector-checking"
	nodeName     = "node"
)

func TestMain(m *testing.M) {
	switch filepath.Base(os.Args[0]) {
	case pluginName:
		program.Main(append(connectors("Foreign"), &connect.Plugin{Class: "Broken", Sink: breakDown, Options: []connect.Option{
			{Name: "password", Type: connect.PasswordOption}}})...)
	case checkingName:
		program.Main(&connect.Plugin{Class: "Checking", Sink: breakDown, Options: []connect.Option{{Name: "mail.host"}, {Name: "key.field"}},
			Check: func(context.Context, connect.Config) (map[string]string, error) { return nil, nil }})
	case nodeName:
		loaded := plugin.Load(context.Background(), slog.Default(), []string{os.Args[1]}, nil)
		_, err := loaded[len(loaded)-1].Sink(context.Background(), connect.Config{"how": "hang", "address": os.Args[2], "plugin.timeout.ms": "600000"})
		fmt.Println(err)
	default:
		os.Setenv("AWS_SECRET_ACCESS_KEY", "of the node") // plugins must not inherit it
		os.Exit(m.Run())
	}
}

// link makes the test binary available under another name, and returns the directory that contains the link.
func link(t *testing.T, name string) (dir string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	if err := os.Symlink(self, filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// connectors returns connectors whose classes begin with a prefix. They run both in the worker and as a plugin.
func connectors(prefix string) []*connect.Plugin {
	return []*connect.Plugin{
		{Class: prefix + "Source", Version: "1.2", Source: newNumbers, Tasks: divide, Check: func(_ context.Context, config connect.Config) (map[string]string, error) {
			if config["until"] == "13" {
				return map[string]string{"until": "13 is unlucky"}, nil
			}
			return nil, nil
		}, Options: []connect.Option{
			{Name: "topic", Required: true, Importance: "HIGH", DisplayName: "Topic", Group: "Numbers", Doc: "The topic for the records."},
			{Name: "until", Type: connect.IntOption, Default: "5", Check: func(text string) error {
				if strings.HasPrefix(text, "-") {
					return errors.New("it must not be negative")
				}
				return nil
			}},
			{Name: "commits", Doc: "A file to which each commit appends the next number."},
		}},
		{Class: prefix + "Sink", Version: "1.2", Sink: newWriter, Options: []connect.Option{{Name: "output", Required: true}}},
	}
}

// numbers is a source of records with values of all types. Each task writes records up to a limit.
type numbers struct {
	topic, commits string
	task           string
	next, until    int64
}

func divide(_ context.Context, config connect.Config, most int) (tasks []connect.Config, err error) {
	for i := range most {
		tasks = append(tasks, connect.Config{"task": fmt.Sprint(i)})
	}
	return tasks, nil
}

func newNumbers(_ context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	n := &numbers{topic: config["topic"], commits: config["commits"], task: config["task"], until: int64(config.Int("until"))}
	n.next, _ = positions(n.source())["next"].(int64)
	return n, nil
}

func (n *numbers) source() map[string]any {
	return map[string]any{"task": n.task, "large": json.Number("12345678901234567890")}
}

var rowSchema = &connect.Schema{Type: connect.TypeStruct, Name: "Row", Version: 3, Doc: "a <row>", Fields: []connect.Field{
	{Name: "id", Schema: &connect.Schema{Type: connect.TypeInt64}},
	{Name: "price", Schema: connect.DecimalSchema(2)},
	{Name: "at", Schema: connect.TimestampSchema()},
	{Name: "note", Schema: &connect.Schema{Type: connect.TypeString, Optional: true, Default: "none"}},
	{Name: "tags", Schema: &connect.Schema{Type: connect.TypeMap, Keys: &connect.Schema{Type: connect.TypeInt32}, Items: &connect.Schema{Type: connect.TypeBytes}}},
}}

func (n *numbers) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if n.next >= n.until {
		<-ctx.Done()
		return nil, nil
	}
	i := n.next
	n.next++
	partition := int32(0)
	values := []struct {
		schema *connect.Schema
		value  any
	}{
		{rowSchema, connect.NewStruct(rowSchema).Set("id", i).Set("price", connect.Decimal{Unscaled: big.NewInt(-1050), Scale: 2}).
			Set("at", time.UnixMilli(1e12+i)).Set("tags", map[any]any{int32(7): []byte{0, 255}})},
		{&connect.Schema{Type: connect.TypeBytes}, []byte{}},
		{&connect.Schema{Type: connect.TypeString, Optional: true}, nil},
		{nil, map[string]any{"a": []any{int64(1), 2.5, "x", true, nil}}},
		{nil, nil},
	}
	v := values[int(i)%len(values)]
	return []connect.SourceRecord{{Source: n.source(), Position: map[string]any{"next": n.next}, Record: connect.Record{
		Topic: n.topic, Partition: &partition, Timestamp: time.UnixMilli(1_700_000_000_000 + i),
		KeySchema: &connect.Schema{Type: connect.TypeInt32}, Key: int32(i), ValueSchema: v.schema, Value: v.value,
		Headers: []connect.Header{{Name: "ä", Schema: &connect.Schema{Type: connect.TypeBytes}, Value: []byte("1")}, {Name: "ä", Schema: &connect.Schema{Type: connect.TypeString}, Value: "ö"}},
	}}}, nil
}

func (n *numbers) Commit(context.Context) error {
	if n.commits == "" {
		return nil
	}
	return appendTo(n.commits, fmt.Sprintln(n.next))
}

func (n *numbers) Close() error { return nil }

func appendTo(name, text string) error {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// writer writes each record to a file as text. It rejects records with key 3.
type writer struct{ name string }

func newWriter(_ context.Context, config connect.Config) (connect.Sink, error) {
	return &writer{config["output"]}, nil
}

func (w *writer) Put(_ context.Context, records []*connect.Record) error {
	rejected := connect.Rejected{}
	for i, r := range records {
		if r.Key == int32(3) {
			rejected[i] = errors.New("3 is not welcome")
		} else if err := appendTo(w.name, recorded.RecordText(r)+"\norigin "+r.Origin+"\n"); err != nil {
			return err
		}
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

func (w *writer) Close() error { return nil }

// stdout is the standard output of the process. In a plugin, Main replaces os.Stdout.
var stdout = os.Stdout

// breakDown misbehaves in the way that its configuration selects.
func breakDown(_ context.Context, config connect.Config) (connect.Sink, error) {
	switch config["how"] {
	case "hang":
		if address := config["address"]; address != "" {
			if _, err := net.Dial("tcp", address); err != nil {
				return nil, err
			}
		}
		time.Sleep(time.Hour)
	case "exit":
		fmt.Fprintf(os.Stderr, "cannot log in:\nthe password %s is wrong, and %q too", config["password"], config["key"])
		os.Exit(3)
	case "print":
		fmt.Fprintln(stdout, "Hello, my password is "+config["password"])
	case "large":
		_, _ = stdout.Write(bytes.Repeat([]byte{255}, 8))
	case "json":
		_, _ = stdout.Write([]byte{0, 0, 0, 1, 0, 0, 0, 0, '{'})
	case "close":
		_ = stdout.Close()
		time.Sleep(time.Hour)
	case "child": // a child process keeps the pipes open after the plugin has exited
		child := exec.Command("sleep", "10")
		child.Stdout, child.Stderr, child.SysProcAttr = stdout, os.Stderr, &syscall.SysProcAttr{Setsid: true}
		if err := child.Start(); err != nil {
			return nil, err
		}
		os.Exit(4)
	case "environment":
		return nil, errors.New("the environment is " + strings.Join(os.Environ(), " "))
	case "noise":
		for range 10_000 {
			fmt.Fprintln(os.Stderr, strings.Repeat("noise ", 100))
		}
	}
	return confused{}, nil
}

// confused is a sink that rejects a record at an index outside the batch that it was given.
type confused struct{}

func (confused) Put(context.Context, []*connect.Record) error {
	return connect.Rejected{7: errors.New("it is bad")}
}
func (confused) Close() error { return nil }

// rest is a client for the REST API of a worker.
type rest struct {
	t   *testing.T
	url string
}

func (r rest) call(method, path, body string) string {
	r.t.Helper()
	request, err := http.NewRequestWithContext(r.t.Context(), method, r.url+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return fmt.Sprintf("%d %s", response.StatusCode, text)
}

// until repeats a GET request until the response contains want, and returns that response.
func (r rest) until(path, want string) (got string) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if got = r.call("GET", path, ""); strings.Contains(got, want) {
			return got
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("%s: got %s, want %s", path, got, want)
		}
	}
}

func config(options ...string) string {
	c := map[string]string{}
	for i := 0; i < len(options); i += 2 {
		c[options[i]] = options[i+1]
	}
	text, _ := json.Marshal(c)
	return string(text)
}

// TestPluginsAreLikeNativeConnectors runs the same connectors in the worker and as a plugin, and compares what they do.
func TestPluginsAreLikeNativeConnectors(t *testing.T) {
	t.Parallel()
	broker, dir := gregortest.Start(t), t.TempDir()
	url, _ := workertest.StartWith(t, broker.Addr(), func(o *worker.Options) {
		o.Plugins, o.PluginPath = connectors("Native"), []string{link(t, pluginName)}
		o.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	api := rest{t, url}
	api.until("/health", "healthy")
	kinds := []string{"Native", "Foreign"}
	results := map[string][]string{}
	add := func(kind, text string) {
		text = strings.NewReplacer(dir, "DIR", kind, "KIND", strings.ToLower(kind), "KIND").Replace(text)
		results[kind] = append(results[kind], text)
	}
	for _, kind := range kinds {
		id := strings.ToLower(kind)
		source := func(until string) string {
			return config("connector.class", kind+"Source", "topic", id, "until", until, "commits", filepath.Join(dir, id+"-commits"))
		}
		for _, until := range []string{"-1", "13", "x"} { // rejected by the option's check, by the connector's check, and by the worker
			add(kind, api.call("PUT", "/connectors/"+id+"/config", source(until)))
			add(kind, api.call("PUT", "/connector-plugins/"+kind+"Source/config/validate", source(until)))
		}
		for _, until := range []string{"4", "11"} { // the second task resumes where the first one stopped
			add(kind, api.call("PUT", "/connectors/"+id+"/config", source(until)))
			api.until("/connectors/"+id+"/offsets", `"next":`+until)
		}
		add(kind, api.call("GET", "/connectors/"+id+"/offsets", ""))
		add(kind, api.call("GET", "/connectors/"+id+"/tasks", ""))
		add(kind, api.call("PUT", "/connectors/"+id+"-sink/config", config("connector.class", kind+"Sink", "topics", id, "output", filepath.Join(dir, id),
			"errors.tolerance", "all", "errors.deadletterqueue.topic.name", id+"-failed", "errors.deadletterqueue.context.headers.enable", "true")))
		for _, topic := range []struct {
			name string
			size int
		}{{id, 11}, {id + "-failed", 1}} {
			for _, r := range consume(t, broker.Addr(), topic.name, topic.size) {
				text := fmt.Sprintf("%d %q %v %q", r.Partition, r.Key, r.Value == nil, r.Value)
				if topic.name == id {
					text += fmt.Sprint(r.Timestamp.UnixMilli())
				}
				for _, h := range r.Headers {
					text += fmt.Sprintf(" %s=%q", h.Key, h.Value)
				}
				add(kind, text)
			}
		}
		for _, name := range []string{id, id + "-commits"} {
			var text string
			connecttest.Eventually(t, func() bool {
				b, _ := os.ReadFile(filepath.Join(dir, name))
				text = string(b)
				return strings.Count(text, "\norigin ") == 10 || strings.HasSuffix(text, "\n11\n")
			}, name+" is not complete")
			add(kind, text)
		}
	}
	for i := range max(len(results["Native"]), len(results["Foreign"])) {
		if i >= len(results["Native"]) || i >= len(results["Foreign"]) {
			t.Fatalf("%d results instead of %d", len(results["Foreign"]), len(results["Native"]))
		}
		got, want := results["Foreign"][i], results["Native"][i]
		if strings.HasPrefix(want, `200 {"configs"`) { // the plugin has one more option
			got, want = strings.Join(problemsIn(t, got), "\n"), strings.Join(problemsIn(t, want), "\n")
		}
		if got != want {
			t.Errorf("plugin: %s\nnative: %s", got, want)
		}
	}
	var native, foreign []map[string]any
	for class, into := range map[string]*[]map[string]any{"NativeSource": &native, "ForeignSource": &foreign} {
		_, text, _ := strings.Cut(api.call("GET", "/connector-plugins/"+class+"/config", ""), " ")
		if err := json.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	if last := len(foreign) - 1; foreign[last]["name"] != "plugin.timeout.ms" || !reflect.DeepEqual(foreign[:last], native) {
		t.Errorf("plugin: %v\nnative: %v", foreign, native)
	}
}

// problemsIn returns the errors in a validation response.
func problemsIn(t *testing.T, answer string) (problems []string) {
	t.Helper()
	var validation struct {
		Configs []struct{ Value struct{ Errors []string } }
	}
	if err := json.Unmarshal([]byte(answer[len("200 "):]), &validation); err != nil {
		t.Fatal(err)
	}
	for _, c := range validation.Configs {
		problems = append(problems, c.Value.Errors...)
	}
	if len(problems) == 0 {
		t.Errorf("no error in %s", answer)
	}
	return problems
}

func consume(t *testing.T, broker, topic string, n int) (records []*kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(records) < n && ctx.Err() == nil {
		records = append(records, client.PollFetches(ctx).Records()...)
	}
	if len(records) != n {
		t.Fatalf("%s has %d records, want %d", topic, len(records), n)
	}
	return records
}

// log is an io.Writer that records its input.
type log struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// TestBrokenPlugins checks that a task fails with a clear error when its plugin misbehaves, that other tasks keep
// running, and that no secrets leak.
func TestBrokenPlugins(t *testing.T) {
	t.Parallel()
	broker, logged := gregortest.Start(t), &log{}
	url, _ := workertest.StartWith(t, broker.Addr(), func(o *worker.Options) {
		o.PluginPath = []string{link(t, pluginName)}
		o.Logger = slog.New(slog.NewTextHandler(logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
		o.Providers = map[string]func(string, string) (string, error){"vault": func(string, string) (string, error) { return "eins\n\"zwei\"\n", nil }}
	})
	api := rest{t, url}
	api.until("/health", "healthy")
	api.call("PUT", "/connectors/good/config", config("connector.class", "ForeignSource", "topic", "numbers", "until", "1"))
	for how, want := range map[string]string{
		"hang":        `plugin gregor-connector-test did not answer the request \"start\" within 3s`,
		"exit":        `plugin gregor-connector-test exited (exit status 3); its last output was:\ncannot log in:\nthe password [hidden] is wrong, and \"[hidden]\\n[hidden]\\n\" too`,
		"print":       `Hello, my password is [hidden]`,
		"large":       "sent an invalid frame: it declares 4294967295 bytes of header",
		"json":        "sent an invalid header: unexpected EOF",
		"close":       "plugin gregor-connector-test exited (signal: killed)",
		"child":       `plugin gregor-connector-test did not answer the request \"start\" within 3s`,
		"environment": "the environment is ",
		"noise":       "plugin gregor-connector-test rejected record 7 in a batch of size 1",
	} {
		timeout := map[string]string{"hang": "3000", "child": "3000"}[how]
		api.call("PUT", "/connectors/"+how+"/config", config("connector.class", "Broken", "topics", "numbers", "how", how, "password", "hunter/2", "key", "${vault::b}",
			"plugin.timeout.ms", cmp.Or(timeout, "60000")))
		status := api.until("/connectors/"+how+"/status", `"trace"`)
		if !strings.Contains(status, want) || strings.Contains(status, "AWS_SECRET") {
			t.Errorf("%s: got %s, want %s", how, status, want)
		}
	}
	for _, secret := range []string{"hunter", "eins", "zwei"} {
		if strings.Contains(logged.String(), secret) {
			t.Errorf("the log contains %q", secret)
		}
	}
	api.call("PUT", "/connectors/good/config", config("connector.class", "ForeignSource", "topic", "numbers", "until", "3"))
	api.until("/connectors/good/offsets", `"next":3`)
}

// TestOnlyAdministratorsChoosePrograms creates one valid plugin and several programs that the worker must not start. It
// checks that REST requests can neither start a program by naming it nor write to the plugin directories.
func TestOnlyAdministratorsChoosePrograms(t *testing.T) {
	t.Parallel()
	dir, writable := t.TempDir(), t.TempDir()
	started := filepath.Join(t.TempDir(), "started")
	script := func(path string, mode os.FileMode) string {
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho "+path+" >> "+started+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := script(filepath.Join(dir, "gregor-connector-good"), 0o755)
	script(filepath.Join(dir, "gregor-connector-file"), 0o644)
	script(filepath.Join(dir, "gregor-connector-open"), 0o757)
	other := script(filepath.Join(dir, "other"), 0o755)
	script(filepath.Join(writable, "gregor-connector-any"), 0o755)
	if err := os.Chmod(writable, 0o777); err != nil {
		t.Fatal(err)
	}
	url, _ := workertest.StartWith(t, gregortest.Start(t).Addr(), func(o *worker.Options) {
		o.Plugins, o.PluginPath, o.Files = file.Plugins("1"), []string{dir, writable, filepath.Join(dir, "missing")}, "/"
	})
	api := rest{t, url}
	api.until("/health", "healthy")
	for _, class := range []string{other, good, "good", "gregor-connector-good"} {
		if got := api.call("PUT", "/connectors/x/config", config("connector.class", class, "topics", "t", "plugin.path", dir)); !strings.Contains(got, "there is no such connector") {
			t.Errorf("%s: %s", class, got)
		}
	}
	if err := os.Symlink(dir, filepath.Join(filepath.Dir(started), "link")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{good, filepath.Join(dir, "gregor-connector-new"), filepath.Join(filepath.Dir(started), "link", "gregor-connector-good")} {
		if got := api.call("PUT", "/connectors/x/config", config("connector.class", "FileStreamSink", "topics", "t", "file", name)); !strings.Contains(got, "connectors may not use the programs in plugin.path") {
			t.Errorf("%s: %s", name, got)
		}
	}
	// On a disk that ignores case, this is the plugin. On any other, its directory does not exist.
	sink := config("connector.class", "FileStreamSink", "topics", "t", "file", strings.ToUpper(good))
	if got := api.call("PUT", "/connectors/x/config", sink); !strings.Contains(got, "connectors may ") {
		t.Errorf("a plugin's name in upper case: %s", got)
	}
	if got, err := os.ReadFile(started); err != nil || string(got) != good+"\n" {
		t.Errorf("started %s, %v", got, err)
	}
}

func TestPluginThatValidatesCanHaveOptionsWithVaryingNames(t *testing.T) {
	loaded := plugin.Load(t.Context(), slog.Default(), []string{link(t, checkingName)}, nil)
	if len(loaded) != 1 {
		t.Fatalf("got %d connectors", len(loaded))
	}
	for key, want := range map[string]bool{"mail.headers.subject": true, "male.host": false, "key.converter.rule.executors": false} {
		if _, _, known := worker.Treat(loaded[0].Others, key, "x"); known != want {
			t.Errorf("%s: known is %v", key, known)
		}
	}
}
