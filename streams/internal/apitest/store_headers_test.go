package streams_test

import (
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// headerProcessor stores records with their headers in a store of each kind, and forwards what the stores return.
type headerProcessor struct {
	c        *streams.ProcessorContext[string, string]
	rows     *streams.KVState[string, string]
	windows  *streams.WindowState[string, string]
	sessions *streams.SessionState[string, string]
}

var (
	keptRows     = streams.NewKVStore("rows", plain, plain).WithHeaders()
	keptWindows  = streams.NewWindowStore("windows", plain, plain).WithRetention(time.Hour).WithHeaders()
	keptSessions = streams.NewSessionStore("sessions", plain, plain).WithRetention(time.Hour).WithHeaders()
)

func (k *headerProcessor) Init(c *streams.ProcessorContext[string, string]) error {
	k.c, k.rows, k.windows, k.sessions = c, keptRows.Open(c), keptWindows.Open(c), keptSessions.Open(c)
	return nil
}

func (k *headerProcessor) Process(r streams.Record[string, string]) error {
	start := time.UnixMilli(0)
	session := streams.Windowed[string]{Key: r.Key, Start: start, End: start}
	if r.Value == "put" {
		k.rows.PutWithHeaders(r.Key, "row", r.Timestamp, r.Headers...)
		k.windows.PutWithHeaders(r.Key, start, "window", r.Headers...)
		k.sessions.PutWithHeaders(session, "session", r.Headers...)
		return nil
	}
	v, at, rowHeaders, _ := k.rows.GetWithHeaders(r.Key)
	w, windowHeaders, _ := k.windows.GetWithHeaders(r.Key, start)
	s, sessionHeaders, _ := k.sessions.GetWithHeaders(session)
	if !reflect.DeepEqual(rowHeaders, windowHeaders) || !reflect.DeepEqual(rowHeaders, sessionHeaders) {
		return fmt.Errorf("headers %v, %v, %v", rowHeaders, windowHeaders, sessionHeaders)
	}
	r.Value, r.Headers = fmt.Sprintf("%s %d %s %s", v, at.UnixMilli(), w, s), rowHeaders
	return k.c.Forward(r)
}

func headerTopology(b *streams.Builder) {
	streams.Process(stream(b, "in"), func() streams.Processor[string, string, string, string] { return &headerProcessor{} },
		streams.WithStores(keptRows, keptWindows, keptSessions)).To(topicOf("out"))
}

// taskOutput records the messages that a task sends.
type taskOutput struct{ sent, logged []engine.Message }

func (a *taskOutput) Send(m engine.Message) { a.sent = append(a.sent, m) }
func (a *taskOutput) Log(m engine.Message)  { a.logged = append(a.logged, m) }

// Stores keep headers with their rows. Changelog records carry the same headers, so the headers survive a restore.
func TestStoresKeepHeaders(t *testing.T) {
	for name, opts := range map[string][]streams.BuilderOption{"memory": nil, "disk": {streams.WithDefaultBackend(diskstore.Pebble)}} {
		t.Run(name, func(t *testing.T) {
			b := streams.NewBuilder(opts...)
			headerTopology(b)
			topology, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			start := func() (engine.Task, *taskOutput) {
				out := &taskOutput{}
				task, err := engine.NewTask(topology, streams.Config{ApplicationID: "app"}, engine.Options{}, out)
				if err != nil {
					t.Fatal(err)
				}
				return task, out
			}
			feed := func(task engine.Task, key, value string, at int64, headers ...streams.Header) {
				t.Helper()
				if err := task.Process(engine.Message{Topic: "in", Key: []byte(key), Value: []byte(value), Timestamp: at, Headers: headers}); err != nil {
					t.Fatal(err)
				}
			}
			headers := []streams.Header{{Key: "trace", Value: []byte("7")}, {Key: "none", Value: nil}, {Key: "trace", Value: []byte{}}}
			first, kept := start()
			feed(first, "k", "put", 5, headers...)
			feed(first, "bare", "put", 6)
			if len(kept.logged) != 6 {
				t.Fatalf("got changelog records %v", kept.logged)
			}
			second, got := start()
			for i, m := range kept.logged {
				if i < 3 && !reflect.DeepEqual(m.Headers, headers) || i >= 3 && len(m.Headers) > 0 || !strings.Contains("row window session", string(m.Value)) {
					t.Errorf("got changelog record %q %v", m.Value, m.Headers)
				}
				if err := second.Restore(m); err != nil {
					t.Fatal(err)
				}
			}
			feed(second, "k", "get", 9)
			feed(second, "bare", "get", 9)
			if len(got.sent) != 2 || string(got.sent[0].Value) != "row 5 window session" || !reflect.DeepEqual(got.sent[0].Headers, headers) ||
				string(got.sent[1].Value) != "row 6 window session" || len(got.sent[1].Headers) > 0 {
				t.Errorf("got %v from the restored stores", got.sent)
			}
		})
	}
}

// Using headers with a store that does not keep them is an error, and so is a versioned store with headers.
func TestPutWithHeadersNeedsStoreWithHeaders(t *testing.T) {
	bare := streams.NewKVStore("rows", plain, plain)
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		do := func(c *streams.ProcessorContext[string, string], r streams.Record[string, string]) error {
			bare.Open(c).PutWithHeaders(r.Key, r.Value, r.Timestamp, r.Headers...)
			return nil
		}
		streams.Process(stream(b, "in"), func() streams.Processor[string, string, string, string] { return &funcProcessor{do: do} }, streams.WithStores(bare))
	})
	err := raw(d).Feed(engine.Message{Topic: "in", Key: []byte("k"), Value: []byte("v")})
	if err == nil || !strings.Contains(err.Error(), "store rows does not keep headers: create it with WithHeaders") {
		t.Error(err)
	}
	b := streams.NewBuilder()
	streams.TableFrom(b, topicOf("t"), streams.NewKVStore("both", plain, plain).WithHistory(time.Hour).WithHeaders())
	if _, err := b.Build(); err == nil || !strings.Contains(err.Error(), "store both cannot have both headers and a history") {
		t.Error(err)
	}
}

// funcProcessor is a processor that calls a function.
type funcProcessor struct {
	c  *streams.ProcessorContext[string, string]
	do func(*streams.ProcessorContext[string, string], streams.Record[string, string]) error
}

func (p *funcProcessor) Init(c *streams.ProcessorContext[string, string]) error { p.c = c; return nil }
func (p *funcProcessor) Process(r streams.Record[string, string]) error         { return p.do(p.c, r) }

// When a store starts or stops keeping headers, its rows on disk are discarded and restored from the changelog.
func TestChangedRowFormatRestoresStore(t *testing.T) {
	t.Parallel()
	c := startCluster(t, map[string]int32{"in": 1, "out": 1})
	stateDir := t.TempDir()
	runOnce := func(rows streams.KVStore[string, string], want string) {
		t.Helper()
		r := c.run(streams.Config{StateDir: stateDir}, func(b *streams.Builder) {
			do := func(c *streams.ProcessorContext[string, string], r streams.Record[string, string]) error {
				open := rows.Open(c)
				was, _ := open.Get(r.Key)
				open.Put(r.Key, was+r.Value)
				r.Value = was + r.Value
				return c.Forward(r)
			}
			streams.Process(stream(b, "in"), func() streams.Processor[string, string, string, string] { return &funcProcessor{do: do} }, streams.WithStores(rows)).To(topicOf("out"))
		})
		c.send("in", "k", "x", 1)
		c.flush()
		c.waitForTable("out", map[string]string{"k": want})
		r.close()
	}
	rows := streams.NewKVStore("rows", plain, plain).WithBackend(diskstore.Pebble)
	runOnce(rows, "x")
	runOnce(rows.WithHeaders(), "xx")
	runOnce(rows.WithHeaders(), "xxx")
	runOnce(rows, "xxxx")
}

// mapStore is a BytesStore.
type mapStore struct {
	rows   map[string][]byte
	closed *bool
}

func (m mapStore) Get(key []byte) []byte { return m.rows[string(key)] }
func (m mapStore) Len() int              { return len(m.rows) }
func (m mapStore) Close() error          { *m.closed = true; return nil }
func (m mapStore) Put(key, value []byte) {
	if m.rows[string(key)] = value; value == nil {
		delete(m.rows, string(key))
	}
}
func (m mapStore) Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		for _, k := range slices.Sorted(maps.Keys(m.rows)) {
			if k < string(from) || to != nil && k > string(to) {
				continue
			}
			if !yield([]byte(k), m.rows[k]) {
				return
			}
		}
	}
}

// A store that the application provides through WithSupplier is filled by operators and from the changelog, and is
// closed with its task.
func TestSuppliedStoreIsFilledAndClosed(t *testing.T) {
	closed, names := false, ""
	rows := map[string][]byte{}
	kept := counts("words").WithSupplier(func(task streams.TaskID, name string) (streams.BytesStore, error) {
		names += task.String() + " " + name
		return mapStore{rows, &closed}, nil
	})
	b := streams.NewBuilder(streams.WithDefaultBackend(diskstore.Pebble))
	stream(b, "in").GroupByKey().Count(kept)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	out := &taskOutput{}
	task, err := engine.NewTask(topology, streams.Config{ApplicationID: "app"}, engine.Options{}, out)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := task.Process(engine.Message{Topic: "in", Key: []byte("k"), Value: []byte("v"), Timestamp: 7}); err != nil {
			t.Fatal(err)
		}
	}
	if n, ok := kept.Open(task.(streams.StoreContext)).Get("k"); n != 3 || !ok || len(rows) != 1 || len(out.logged) != 3 {
		t.Errorf("count %d, rows %v, changelog %v", n, rows, out.logged)
	}
	if err := task.Restore(engine.Message{Topic: "app-words-changelog", Key: []byte("k")}); err != nil || len(rows) != 0 {
		t.Errorf("after a deletion in the changelog: %v, %v", rows, err)
	}
	if err := task.Close(); err != nil || !closed || names != "0_0 words" {
		t.Errorf("closed %v, opened for %q: %v", closed, names, err)
	}
}

// Prefix returns the rows whose keys start with a prefix.
func TestPrefixReturnsMatchingKeys(t *testing.T) {
	rows := streams.NewKVStore("rows", plain, plain)
	for name, opts := range map[string][]streams.BuilderOption{"memory": nil, "disk": {streams.WithDefaultBackend(diskstore.Pebble)}} {
		t.Run(name, func(t *testing.T) {
			d := run(t, streams.Config{}, func(b *streams.Builder) {
				do := func(c *streams.ProcessorContext[string, string], r streams.Record[string, string]) error {
					open := rows.Open(c)
					if r.Value == "put" {
						open.Put(r.Key, "v")
						return nil
					}
					found := ""
					for k := range open.Prefix([]byte(r.Key)) {
						found += k + " "
					}
					r.Value = found
					return c.Forward(r)
				}
				streams.Process(stream(b, "in"), func() streams.Processor[string, string, string, string] { return &funcProcessor{do: do} }, streams.WithStores(rows)).To(topicOf("out"))
			}, opts...)
			in := streamstest.NewInput(d, topicOf("in"))
			for _, key := range []string{"b", "ab", "a", "abc", "ac", "ÿ"} {
				in.Send(key, "put", time.UnixMilli(1))
			}
			for _, prefix := range []string{"ab", "", "ÿ", "z"} {
				in.Send(prefix, "find", time.UnixMilli(2))
			}
			streamstest.NewOutput(d, topicOf("out")).Want("ab=ab abc ", "=a ab abc ac b ÿ ", "ÿ=ÿ ", "z=")
		})
	}
}

func TestVersionedStoreCannotBeLRU(t *testing.T) {
	b := streams.NewBuilder()
	streams.TableFrom(b, topicOf("t"), streams.NewKVStore("both", plain, plain).WithHistory(time.Hour).WithLRU(10))
	if _, err := b.Build(); err == nil || !strings.Contains(err.Error(), "cannot combine WithHistory with WithLRU") {
		t.Error(err)
	}
}
