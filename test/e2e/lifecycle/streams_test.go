//go:build integration

package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/diskstore"
	"github.com/gregorhq/gregor/streams/serde"
)

// streamApp is an application of package streams. Its user reads its stores, or what reaches the end of its topology.
type streamApp struct {
	*cell
	config streams.Config
	build  func(*streams.Builder, streams.Topic[string, string])
	// stored returns the values that a store has counted. It is nil if there is no store.
	stored func() ([]string, error)

	app *streams.App
	end func()

	mu  sync.Mutex
	got output
}

func newStreamApp(c *cell) *streamApp {
	a := &streamApp{cell: c, got: output{knowsTopic: true}}
	a.config = streams.Config{ApplicationID: c.topic, Brokers: []string{c.Nodes[0].Address}, StateDir: c.T.TempDir(),
		MetadataMaxAge: 2 * time.Second, SessionTimeout: 20 * time.Second, Logger: slog.New(slog.NewTextHandler(c.T.Output(), nil))}
	a.config.Errors.OnGap = func(gap *streams.GapError) streams.ErrorAction {
		a.note(&a.got.warnings, gap.Error())
		return streams.Skip
	}
	return a
}

// statelessApp starts at the end of its input, which must not make it skip the records of a new topic or partition.
func statelessApp(c *cell) reader {
	a := newStreamApp(c)
	a.config.GroupProtocol, a.config.AtLeastOnce = streams.ClassicProtocol, true
	a.build = func(b *streams.Builder, input streams.Topic[string, string]) {
		streams.StreamFrom(b, input.WithOffsetReset(streams.Latest)).ForEach(func(_, value string) { a.note(&a.got.values, value) })
	}
	return a
}

// countingApp counts each value on disk, exactly once. Its own partitions do not depend on those of the input.
func countingApp(c *cell) reader {
	a := newStreamApp(c)
	counts := streams.NewKVStore("counts", serde.String, serde.Int64).WithBackend(diskstore.Pebble)
	a.build = func(b *streams.Builder, input streams.Topic[string, string]) {
		byValue := streams.SelectKey(streams.StreamFrom(b, input), func(_, value string) string { return value })
		byValue.Repartition(streams.WithPartitions(2)).GroupByKey().Count(counts)
	}
	a.stored = func() (values []string, err error) {
		err = counts.QueryLocal(a.app, func(value string, n int64) bool {
			values = append(values, slices.Repeat([]string{value}, int(n))...)
			return true
		})
		return values, err
	}
	return a
}

func (a *streamApp) note(list *[]string, text string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	*list = append(*list, text)
}

func (a *streamApp) start() {
	b := streams.NewBuilder()
	a.build(b, streams.NewTopic(a.topic, serde.String, serde.String))
	topology, err := b.Build()
	a.Check(err)
	a.app, err = streams.NewApp(topology, a.config)
	a.Check(err)
	ctx, cancel := context.WithCancel(a.Context())
	var ran sync.WaitGroup
	ran.Go(func() {
		if err := a.app.Run(ctx); err != nil {
			a.Errorf("the application has failed: %v", err)
		}
	})
	a.end = func() {
		cancel()
		ran.Wait()
	}
	a.Cleanup(a.end)
	a.Eventually("the application runs", func() bool { return a.app.State() == streams.StateRunning && len(a.app.Tasks()) > 0 })
}

func (a *streamApp) stop() { a.end() }

func (a *streamApp) hold() func() {
	a.app.Pause()
	return a.app.Resume
}

func (a *streamApp) poll() output {
	var stored []string
	if a.stored != nil {
		stored, _ = a.stored() // a store that is restoring has too few, so the cell asks again
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	got := a.got
	got.values = slices.Concat(got.values, stored)
	return got
}

// globalTable tests a global table. It must have each row of the topic, and none of an earlier topic.
func globalTable(c *cell) {
	a := newStreamApp(c)
	rows := streams.NewKVStore("rows", serde.String, serde.String)
	c.Run("gregor topic create %s.lookups", c.topic)
	a.build = func(b *streams.Builder, input streams.Topic[string, string]) {
		streams.GlobalTableFrom(b, input, rows)
		streams.StreamFrom(b, streams.NewTopic(c.topic+".lookups", serde.String, serde.String))
	}
	check := func() error {
		for _, r := range c.records {
			value, _, err := rows.Query(a.app, r.key)
			if err != nil || r.fate == kept && value != r.value || r.fate == dropped && value != "" {
				return fmt.Errorf("the row of %+v is %q, with the error %v", *r, value, err)
			}
		}
		if told := strings.Contains(fmt.Sprint(a.poll().warnings), "created again"); told != (c.recreated && c.mode == running) {
			return wrong("got the warnings %q", a.poll().warnings)
		}
		return nil
	}
	c.create()
	c.write(before)
	a.start()
	c.expect(check)
	if c.mode == stopped {
		a.stop()
		c.happen()
		a.start()
	} else {
		c.happen()
	}
	c.expect(check)
}
