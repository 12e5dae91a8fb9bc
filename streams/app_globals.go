package streams

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// globals reads the topics of global tables once for the whole app. Every task processes the records in the same order.
// Overwritten records and deleted keys are eventually discarded from memory (see compact).
type globals struct {
	client *kgo.Client
	done   chan struct{}

	mu     sync.Mutex
	log    []globalRecord
	keys   map[string]int64 // sequence number of the latest record for each topic and key
	number int64            // sequence number of the last record read; numbering starts at 1
	seen   int64            // all tasks have processed the records up to this number
	kept   int              // length of the log after it was last compacted
	err    error
}

type globalRecord struct {
	number int64
	m      engine.Message
}

// startGlobals reads the global table topics up to their current end offsets, and keeps reading them in the background.
func (a *App) startGlobals(ctx context.Context) (*globals, error) {
	g := &globals{keys: map[string]int64{}, done: make(chan struct{})}
	if len(a.layout.Load().globals) == 0 {
		close(g.done)
		return g, nil
	}
	ends, err := a.listReadableOffsets(ctx, a.layout.Load().globals...)
	if err != nil {
		return nil, fmt.Errorf("streams: read global tables: %w", err)
	}
	starts, err := a.admin.ListStartOffsets(ctx, a.layout.Load().globals...)
	if err != nil {
		return nil, fmt.Errorf("streams: read global tables: %w", err)
	}
	from, left := map[string]map[int32]kgo.Offset{}, unread{}
	for _, topic := range a.layout.Load().globals {
		from[topic] = map[int32]kgo.Offset{}
		for p := range a.layout.Load().partitions[topic] {
			from[topic][p] = kgo.NewOffset().AtStart()
			start, _ := starts.Lookup(topic, p)
			if end, ok := ends.Lookup(topic, p); ok && end.Offset > start.Offset {
				left[partition{topic, p}] = admin.Range{TopicPartition: admin.TopicPartition{Topic: topic, Partition: p}, From: start.Offset, To: end.Offset}
			}
		}
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(a.config.Brokers...), kgo.ConsumePartitions(from), a.config.isolation(), kgo.KeepControlRecords(),
		kgo.AlwaysRetryEOF(), kgo.FetchMaxWait(fetchMaxWait),
	}
	if g.client, err = kgo.NewClient(append(options, a.config.ClientOptions...)...); err != nil {
		return nil, err
	}
	for len(left) > 0 {
		if err := g.take(ctx, a.pollUnread(ctx, g.client, left), left); err != nil {
			g.client.Close()
			return nil, err
		}
	}
	go g.follow(ctx)
	return g, nil
}

func (g *globals) follow(ctx context.Context) {
	defer close(g.done)
	for ctx.Err() == nil {
		if err := g.take(ctx, g.client.PollFetches(ctx), nil); err != nil && ctx.Err() == nil {
			g.mu.Lock()
			g.err = err
			g.mu.Unlock()
			return
		}
	}
}

// take adds fetched records to the log, and removes their offsets from the unread ranges.
func (g *globals) take(ctx context.Context, fetches kgo.Fetches, left unread) error {
	if fetches.IsClientClosed() || ctx.Err() != nil {
		return context.Canceled
	}
	if err := firstFatalError(fetches); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	fetches.EachRecord(func(r *kgo.Record) {
		if !r.Attrs.IsControl() {
			g.number++
			g.log = append(g.log, globalRecord{g.number, message(r)})
			g.keys[globalKey(g.log[len(g.log)-1].m)] = g.number
		}
		left.advance(r)
	})
	g.compact()
	return nil
}

// globalKey returns the topic and key of a record.
func globalKey(m engine.Message) string { return m.Topic + "\x00" + string(m.Key) }

// compact discards the records superseded by a later record with the same key, and the tombstones that all tasks have
// processed. Tasks that start later do not need these tombstones, because their global tables start out empty. compact
// does nothing until the log is 1,024 records longer than twice its length after the last compaction.
func (g *globals) compact() {
	if len(g.log) < 2*g.kept+1024 {
		return
	}
	kept := make([]globalRecord, 0, len(g.keys))
	for _, n := range g.log {
		switch key := globalKey(n.m); {
		case g.keys[key] != n.number:
		case n.m.Value == nil && n.number <= g.seen:
			delete(g.keys, key)
		default:
			kept = append(kept, n)
		}
	}
	g.log, g.kept = kept, len(kept)
}

// setSeen records the sequence number up to which all of the app's tasks have processed the log.
func (g *globals) setSeen(tasks []*runningTask) {
	if len(tasks) == 0 {
		return
	}
	seen := tasks[0].globalsSeen
	for _, t := range tasks {
		seen = min(seen, t.globalsSeen)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.seen = seen
}

// feed makes a task process the records that it has not seen yet.
func (g *globals) feed(t *runningTask) error {
	g.mu.Lock()
	if g.err != nil {
		defer g.mu.Unlock()
		return g.err
	}
	var unseen []engine.Message
	for i := len(g.log) - 1; i >= 0 && g.log[i].number > t.globalsSeen; i-- {
		unseen = append(unseen, g.log[i].m)
	}
	t.globalsSeen = g.number
	g.mu.Unlock()
	for i := len(unseen) - 1; i >= 0; i-- {
		if err := t.Process(unseen[i]); err != nil {
			return err
		}
	}
	return nil
}

func (g *globals) close() {
	if g.client != nil {
		g.client.Close()
	}
	<-g.done
}
