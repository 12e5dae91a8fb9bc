package streams

import (
	"maps"
	"time"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/store"
)

func init() {
	streamhook.Usage = func(app any) streamhook.UsageOf { return app.(*App).usage() }
}

// usage waits for the app's lock as Metrics does.
func (a *App) usage() streamhook.UsageOf {
	measured := a.measuring.DoChan("usage", func() (any, error) {
		a.lastUsage.Store(new(a.measureUsage()))
		return nil, nil
	})
	select {
	case <-measured:
	case <-time.After(maxMetricsWait):
	}
	last := a.lastUsage.Load()
	if last == nil {
		return streamhook.UsageOf{}
	}
	return streamhook.UsageOf{Stores: maps.Clone(last.Stores), InternalBytes: last.InternalBytes}
}

func (a *App) measureUsage() streamhook.UsageOf {
	a.mu.Lock()
	defer a.mu.Unlock()
	usage := streamhook.UsageOf{Stores: map[string]int64{}, InternalBytes: a.counts.internalBytes}
	for _, t := range a.session.Load().tasks {
		usage.InternalBytes += t.internalBytes()
		for name := range t.stores {
			if !t.topology.stores[name].global {
				usage.Stores[name] += t.storeSize(name)
			}
		}
	}
	return usage
}

func (t *runningTask) internalBytes() int64 { return t.counts.repartitionedBytes + t.out.loggedBytes }

// contentBytes returns the size of a record's key, value and headers.
func contentBytes(m *engine.Message) int64 {
	size := len(m.Key) + len(m.Value)
	for _, h := range m.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return int64(size)
}

// noteInMemory makes the rows of a store known to storeSize.
func (t *streamTask) noteInMemory(n *storeNode, rows any) { t.inMemory[n.name] = rows }

// storeSize returns 0 for a store that the application supplies.
func (t *streamTask) storeSize(name string) int64 {
	if rows, ok := t.inMemory[name]; ok || t.db == nil {
		return store.SizeOf(rows)
	}
	return t.db.StoreSize(name)
}
