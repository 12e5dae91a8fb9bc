package streams_test

import (
	"bufio"
	"compress/gzip"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// A recording contains the results of Java Kafka Streams for one topology and one random input. Each line of a
// *.jsonl.gz file is one recording.
type recording struct {
	Name  string `json:"name"`
	Seed  int    `json:"seed"`
	Steps []step `json:"steps"`
}

// step is an input record, or an advance of the wall clock, with its results.
type step struct {
	Topic    string     `json:"topic"`
	Key      *string    `json:"key"`
	Value    *string    `json:"value"`
	Time     int64      `json:"ts"`
	Advance  int64      `json:"advanceWallClock"`
	Out      []result   `json:"out"`
	Internal []internal `json:"internal"`
}

// result is a record in the output topic.
type result struct {
	Key   *string `json:"key"`
	Value *string `json:"value"`
	Time  int64   `json:"ts"`
}

func (r result) String() string {
	return fmt.Sprintf("%s=%s@%d", printed(r.Key), printed(r.Value), r.Time)
}

// internal is a record in a changelog or repartition topic. Its key and value are hex-encoded.
type internal struct {
	Topic   string            `json:"topic"`
	Key     *string           `json:"key"`
	Value   *string           `json:"value"`
	Time    *int64            `json:"ts"`
	Headers map[string]string `json:"headers"`
}

func (r internal) String() string {
	at := "-"
	if r.Time != nil {
		at = fmt.Sprint(*r.Time)
	}
	return fmt.Sprintf("%s %s=%s@%s%v", r.Topic, printed(r.Key), printed(r.Value), at, r.Headers)
}

func printed(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// recordingDirs returns the directories with recordings: testdata, and those in GREGOR_STREAMS_RECORDINGS. named
// contains only the directories from the environment variable.
func recordingDirs() (all []string, named map[string]bool) {
	named = map[string]bool{}
	all = append(all, "../../testdata")
	for _, f := range filepath.SplitList(os.Getenv("GREGOR_STREAMS_RECORDINGS")) {
		if f != "" {
			all, named[f] = append(all, f), true
		}
	}
	return all, named
}

// The results must match Java's after each record. If the recording includes records from internal topics, those must
// match byte for byte.
func TestRecordingsMatch(t *testing.T) {
	all, named := recordingDirs()
	for _, dir := range all {
		count := seeds
		if named[dir] {
			count = math.MaxInt
		}
		files, err := filepath.Glob(filepath.Join(dir, "*.jsonl.gz"))
		if err != nil {
			t.Fatal(err)
		}
		if len(files) == 0 && named[dir] {
			t.Errorf("no recordings in %s", dir)
		}
		finalResults := loadFinalResults(t, files, count)
		for _, file := range files {
			t.Run(filepath.Base(file), func(t *testing.T) {
				t.Parallel()
				replayFile(t, file, count, finalResults)
			})
		}
	}
}

// seeds is the number of recordings to replay for each topology. testdata has 20 for each.
var seeds = 4 * rounds

// read reads a file of recordings, and calls visit for each recording whose name and seed satisfy want.
func read(t *testing.T, file string, want func(name string, seed int) bool, visit func(recording)) {
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(unzipped)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		if name, seed, ok := nameAndSeed(lines.Text()); ok && !want(name, seed) {
			continue
		}
		var r recording
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		if want(r.Name, r.Seed) {
			visit(r)
		}
	}
	if err := lines.Err(); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
}

// nameAndSeed extracts the name and the seed from the start of a recording's line. It does not decode the whole line,
// because that would take most of the test's time.
func nameAndSeed(line string) (name string, seed int, ok bool) {
	line, ok = strings.CutPrefix(line, `{"name":"`)
	name, line, found := strings.Cut(line, `","seed":`)
	number, _, more := strings.Cut(line, ",")
	seed, err := strconv.Atoi(number)
	return name, seed, ok && found && more && err == nil
}

type scenario struct {
	name string
	seed int
}

func inMemory(file string) bool { return strings.Contains(filepath.Base(file), "inmemory") }

// losesFinalResult reports whether Java's in-memory stores can lose final results in this recording. In these stores, a
// window whose grace period is shorter than its size can expire at the moment it closes. The test then expects the
// results of the RocksDB stores.
func losesFinalResult(file, name string) bool {
	return inMemory(file) && strings.HasPrefix(name, "window-final/")
}

// hasUnstableOrder reports whether the order of the records in a topic is arbitrary: Java writes a suppression buffer's
// changes in hash table order. In a compacted topic, the order across keys does not matter.
func hasUnstableOrder(topic string) bool {
	return strings.Contains(topic, "KTABLE-SUPPRESS-STATE-STORE")
}

// loadFinalResults returns the RocksDB recordings that the test uses instead of the in-memory recordings in which Java
// can lose final results. See losesFinalResult.
func loadFinalResults(t *testing.T, files []string, count int) map[scenario]recording {
	found := map[scenario]recording{}
	for _, file := range files {
		if inMemory(file) {
			continue
		}
		want := func(name string, seed int) bool { return seed < count && strings.HasPrefix(name, "window-final/") }
		read(t, file, want, func(r recording) { found[scenario{r.Name, r.Seed}] = r })
	}
	return found
}

func replayFile(t *testing.T, file string, count int, finalResults map[scenario]recording) {
	equal, total, good, internals := map[string]int{}, 0, 0, 0
	read(t, file, func(_ string, seed int) bool { return seed < count }, func(r recording) {
		total++
		if losesFinalResult(file, r.Name) {
			r = finalResults[scenario{r.Name, r.Seed}]
		}
		n, err := replay(t, r, options(file, r.Name), func(*streamstest.Driver, int) error { return nil })
		internals += n
		if err != nil {
			t.Errorf("%s seed %d: %v", r.Name, r.Seed, err)
			return
		}
		good++
		equal[r.Name]++
	})
	t.Logf("%d of %d recordings match (%d topologies, %d internal records)", good, total, len(equal), internals)
	if total == 0 {
		t.Error("the file contains no recordings")
	}
}

func sameResult(a, b result) bool { return a.String() == b.String() }

// options returns the builder options that make rows expire as they did in the Java stores used for the recording.
func options(file, name string) []streams.BuilderOption {
	if inMemory(file) && !losesFinalResult(file, name) {
		return nil
	}
	return []streams.BuilderOption{streams.WithRocksDBExpiry()}
}

// With all stores on disk, the results must also match Java's, even if the stores are saved between two records.
func TestRecordingsMatchOnDisk(t *testing.T) {
	files, err := filepath.Glob("../../testdata/*.jsonl.gz")
	if err != nil || len(files) == 0 {
		t.Fatal("no recordings", err)
	}
	t.Parallel()
	finalResults := loadFinalResults(t, files, 1)
	for _, file := range files {
		read(t, file, func(_ string, seed int) bool { return seed == 0 }, func(r recording) {
			if losesFinalResult(file, r.Name) {
				r = finalResults[scenario{r.Name, r.Seed}]
			}
			save := func(d *streamstest.Driver, step int) error {
				if step%4 != 3 {
					return nil
				}
				return raw(d).Save(nil)
			}
			if _, err := replay(t, r, append(options(file, r.Name), streams.WithDefaultBackend(diskstore.Pebble)), save); err != nil {
				t.Errorf("%s: %v", r.Name, err)
			}
		})
	}
}

// replay processes the input of a recording. After each step, it calls the after hook and then compares the results. It
// returns the number of internal records that matched. From a step on that differs on purpose, the batch model takes over.
func replay(t *testing.T, r recording, opts []streams.BuilderOption, after func(d *streamstest.Driver, step int) error) (internals int, err error) {
	build, ok := recorded[family(r.Name)]
	if !ok {
		return 0, fmt.Errorf("no topology for this recording")
	}
	b := streams.NewBuilder(opts...)
	build(b, r.Name)
	topology, err := b.Build()
	if err != nil {
		return 0, err
	}
	d := streamstest.NewDriver(t, topology, streamstest.WithConfig(streams.Config{ApplicationID: "g", Errors: errorHandlers(r.Name)}))
	hasJavaExpiry := engine.HasRocksDBExpiry(b)
	unlessExcused := func(step int, difference error) error {
		if len(excusingDifferences(r, hasJavaExpiry, step)) == 0 {
			return difference
		}
		return checkExcused(t, r, opts)
	}
	for i, s := range r.Steps {
		if err := feed(d, s); err != nil {
			return internals, fmt.Errorf("step %d: %w", i, err)
		}
		if err := after(d, i); err != nil {
			return internals, fmt.Errorf("step %d: %w", i, err)
		}
		if got := results(d); !slices.EqualFunc(got, s.Out, sameResult) {
			return internals, unlessExcused(i, fmt.Errorf("step %d %s %s=%s@%d\n got %v\nwant %v\n%s", i, s.Topic, printed(s.Key), printed(s.Value), s.Time, got, s.Out, topology.Describe()))
		}
		got, want := internalRecords(d), s.Internal
		if want == nil {
			continue
		}
		if err := compareInternal(got, want); err != nil {
			return internals, unlessExcused(i, fmt.Errorf("step %d %s %s=%s@%d: %w", i, s.Topic, printed(s.Key), printed(s.Value), s.Time, err))
		}
		internals += len(s.Internal)
	}
	return internals, nil
}

// family returns the part of a recording's name that serves as its key in the recorded map.
func family(name string) string {
	head, _, _ := strings.Cut(name, "/")
	if f, _, ok := strings.Cut(name, "-"); ok && (f == "tt" || f == "st" || f == "sg" || f == "fk" || f == "ss") {
		return f
	}
	return head
}

func feed(d *streamstest.Driver, s step) error {
	if s.Topic == "" {
		return d.TryAdvance(time.Duration(s.Advance) * time.Millisecond)
	}
	m := engine.Message{Topic: s.Topic, Timestamp: s.Time}
	if s.Key != nil {
		m.Key = []byte(*s.Key)
	}
	if s.Value != nil {
		m.Value = []byte(*s.Value)
	}
	return raw(d).Feed(m)
}

func text(b []byte) *string {
	if b == nil {
		return nil
	}
	s := string(b)
	return &s
}

func results(d *streamstest.Driver) (all []result) {
	for _, m := range raw(d).Sent("out") {
		all = append(all, result{text(m.Key), text(m.Value), m.Timestamp})
	}
	return all
}

func hexed(b []byte) *string {
	if b == nil {
		return nil
	}
	s := hex.EncodeToString(b)
	return &s
}

// internalRecords returns the records that were written to changelogs and repartition topics since the last call.
func internalRecords(d *streamstest.Driver) []engine.Message {
	all := raw(d).Logged()
	for _, topic := range raw(d).Sources() {
		if strings.HasPrefix(topic, "g-") {
			all = append(all, raw(d).Sent(topic)...)
		}
	}
	return all
}

// compareInternal compares records topic by topic, because the recording does not preserve their order across topics.
func compareInternal(got []engine.Message, want []internal) error {
	expected, have := map[string][]string{}, map[string][]string{}
	for _, w := range want {
		expected[w.Topic] = append(expected[w.Topic], w.String())
	}
	for _, m := range got {
		r := internal{Topic: m.Topic, Key: hexed(m.Key), Value: hexed(m.Value)}
		if m.Timestamp != engine.NoTimestamp {
			r.Time = &m.Timestamp
		}
		for _, h := range m.Headers {
			if r.Headers == nil {
				r.Headers = map[string]string{}
			}
			r.Headers[h.Key] = hex.EncodeToString(h.Value)
		}
		have[m.Topic] = append(have[m.Topic], r.String())
		if expected[m.Topic] == nil {
			expected[m.Topic] = []string{}
		}
	}
	for topic, w := range expected {
		g := have[topic]
		if hasUnstableOrder(topic) {
			slices.Sort(g)
			slices.Sort(w)
		}
		if !slices.Equal(g, w) {
			return fmt.Errorf("topic %s\n got %s\nwant %s", topic, strings.Join(g, "\n     "), strings.Join(w, "\n     "))
		}
	}
	return nil
}
