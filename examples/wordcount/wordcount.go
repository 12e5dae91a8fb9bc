// Command wordcount counts the words in a stream of lines.
//
//	go run ./examples/wordcount
package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

var (
	lines  = streams.NewTopic("lines", serde.String, serde.String)
	counts = streams.NewTopic("word-counts", serde.String, serde.Int64)

	// words is the store that holds the current count of each word.
	words = streams.NewKVStore("words", serde.String, serde.Int64)

	topics = []demo.Topic{{Name: "lines", Partitions: 2}, {Name: "word-counts", Partitions: 2, Compacted: true}}
)

// topology splits lines into words, groups identical words, and counts them.
func topology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	all := streams.FlatMapValues(streams.StreamFrom(b, lines), func(line string, emit func(string)) {
		for w := range strings.FieldsFuncSeq(strings.ToLower(line), func(c rune) bool { return (c < 'a' || c > 'z') && c != '\'' }) {
			emit(w)
		}
	})
	streams.GroupBy(all, func(_, word string) string { return word }).Count(words).ToStream().To(counts)
	return b.Build()
}

func main() {
	demo.Main("wordcount generates lines, counts their words, and prints the most frequent ones.", topics, run)
}

func run(ctx context.Context, s *demo.Demo) error {
	t, err := topology()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(t, streams.Config{ApplicationID: "wordcount", Brokers: s.Brokers})
	if err != nil {
		return err
	}
	return s.RunAll(ctx, app.Run,
		func(ctx context.Context) error { return generate(ctx, s) },
		func(ctx context.Context) error { return showTopWords(ctx, s, app) })
}

// generate writes lines at the configured rate.
func generate(ctx context.Context, s *demo.Demo) error {
	return s.Repeat(ctx, func(int) error {
		return demo.Produce(s, lines, "", text[s.Rand.IntN(len(text))], time.Now())
	})
}

// showTopWords prints the most frequent words every two seconds.
func showTopWords(ctx context.Context, s *demo.Demo, app *streams.App) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(2 * time.Second):
		}
		most, err := topWords(app, 5)
		if errors.Is(err, streams.ErrStoreUnavailable) {
			continue // the app is still starting
		}
		if err != nil {
			return err
		}
		parts := make([]string, len(most))
		for i, w := range most {
			parts[i] = w.String()
		}
		s.Printf("%s", strings.Join(parts, "   "))
	}
}

// topWords returns the n most frequent words counted by this instance of the app.
func topWords(app *streams.App, n int) (most []count, err error) {
	err = words.QueryLocal(app, func(word string, times int64) bool {
		most = append(most, count{word, times})
		return true
	})
	slices.SortFunc(most, func(a, b count) int { return cmp.Or(cmp.Compare(b.times, a.times), cmp.Compare(a.word, b.word)) })
	return most[:min(n, len(most))], err
}
