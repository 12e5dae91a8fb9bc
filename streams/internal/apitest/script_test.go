package streams_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

var rewrite = flag.Bool("rewrite", false, "write the current results to testdata/scripts")

// Each script in testdata/scripts must produce the results that it lists. The first line of a script is "topology
// name", where name is a key in the scripted map. Each subsequent line is either a record, "topic key=value @time", or
// "wait duration", and the indented lines below it are its results. Lines that start with # are comments.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("../../testdata/scripts/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scripts", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := runScript(t, string(text))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(text) {
				t.Errorf("got\n%s\nwant\n%s", got, text)
			}
		})
	}
}

// runScript runs a script and returns its text, with the expected results replaced by the actual ones.
func runScript(t *testing.T, text string) string {
	var out strings.Builder
	var d *streamstest.Driver
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if strings.HasPrefix(line, "\t") {
			continue // an expected result
		}
		out.WriteString(line + "\n")
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || fields[0] == "#":
		case fields[0] == "topology":
			d = run(t, streams.Config{Errors: streams.ErrorHandlers{OnProcess: streams.AlwaysDeadLetter, DeadLetterTopic: "dead"}}, scripted[fields[1]])
		case fields[0] == "wait":
			by, err := time.ParseDuration(fields[1])
			if err != nil {
				t.Fatal(err)
			}
			d.Advance(by)
			printOutput(&out, d)
		default:
			if err := raw(d).Feed(parseRecord(t, fields)); err != nil {
				fmt.Fprintf(&out, "\tstopped: %v\n", err)
			}
			printOutput(&out, d)
		}
	}
	return out.String()
}

// parseRecord parses a record in a script.
func parseRecord(t *testing.T, fields []string) engine.Message {
	m := engine.Message{Topic: fields[0]}
	key, value, _ := strings.Cut(strings.Join(fields[1:len(fields)-1], " "), "=")
	at, err := strconv.ParseInt(fields[len(fields)-1][1:], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	m.Timestamp = at
	if key != "null" {
		m.Key = []byte(key)
	}
	if value != "null" {
		m.Value = []byte(value)
	}
	return m
}

func printOutput(out *strings.Builder, d *streamstest.Driver) {
	for _, topic := range []string{"out", "dead"} {
		for _, m := range raw(d).Sent(topic) {
			fmt.Fprintf(out, "\t%s %s=%s @%d\n", topic, printed(text(m.Key)), printed(text(m.Value)), m.Timestamp)
		}
	}
}

// printWindows writes a windowed table to the topic "out", with keys of the form "key start-end".
func printWindows(t *streams.Table[streams.Windowed[string], string]) {
	streams.ToStreamWithKey(t, func(w streams.Windowed[string]) string {
		return fmt.Sprintf("%s %d-%d", w.Key, w.Start.UnixMilli(), w.End.UnixMilli())
	}).To(topicOf("out"))
}

func list(_, v, agg string) string { return strings.TrimSpace(agg + " " + v) }

var scripted = map[string]func(b *streams.Builder){
	"tumbling": func(b *streams.Builder) {
		g := stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(ms(10)).WithGrace(ms(5)))
		printWindows(streams.AggregateByWindow(g, start, list, streams.NewWindowStore("", plain, plain)))
	},
	"tumbling-on-close": func(b *streams.Builder) {
		g := stream(b, "in").GroupByKey().WindowedBy(streams.Tumbling(ms(10)).WithGrace(ms(5))).EmitOnWindowClose()
		printWindows(streams.AggregateByWindow(g, start, list, streams.NewWindowStore("", plain, plain)))
	},
	"sessions": func(b *streams.Builder) {
		g := stream(b, "in").GroupByKey().WindowedBySession(streams.Sessions(ms(10)).WithGrace(ms(5)))
		printWindows(streams.AggregateBySession(g, start, list, func(_, x, y string) string { return strings.TrimSpace(x + " " + y) }, streams.NewSessionStore("", plain, plain)))
	},
	"left-join": func(b *streams.Builder) {
		streams.LeftJoinStreams(stream(b, "L"), stream(b, "R"), streams.JoinWindow{Before: ms(5), After: ms(10), Grace: ms(3)}, func(_, l string, r *string) string {
			if r == nil {
				return l + " alone"
			}
			return l + " with " + *r
		}).To(topicOf("out"))
	},
	"suppress": func(b *streams.Builder) {
		table(b, "in").Suppress(streams.UntilTimeLimit(ms(10), streams.BufferConfig{MaxRecords: 2, EmitEarlyWhenFull: true})).ToStream().To(topicOf("out"))
	},
	"foreign": func(b *streams.Builder) {
		streams.LeftJoinTablesOnForeignKey(table(b, "L"), table(b, "R"), func(_, v string) (string, bool) { return v, v != "-" }, func(_, l string, r *string) string {
			if r == nil {
				return l + "?"
			}
			return l + "=" + *r
		}).ToStream().To(topicOf("out"))
	},
	"numbers": func(b *streams.Builder) {
		n := streams.TryMapValues(stream(b, "in"), func(_, v string) (int64, error) { return strconv.ParseInt(v, 10, 64) })
		n.WithSerdes(plain, serde.Int64).GroupByKey().Reduce(func(a, v int64) int64 { return a + v }, streams.NewKVStore("", plain, serde.Int64)).ToStream().
			ForEach(func(string, int64) {})
		streams.MapValues(n, func(n int64) string { return fmt.Sprint(n * 2) }).To(topicOf("out"))
	},
}
