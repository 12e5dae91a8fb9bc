package pgport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	requestTimeout = 30 * time.Second
	// These say how long the node's answers are kept. The node keeps its list of queries for as long again.
	feedTime, schemaTime = 500 * time.Millisecond, 10 * time.Second
)

// reader implements pgwire.Reader, for the sessions that have one ticket.
type reader struct {
	*process
	ticket, viewer string
	sessions       int // process.mu guards it
	client         *kgo.Client
	registry       lookup.Registry
	feeds          memo[string, sql.Feed]
	schemas        memo[schema.Identity, *schema.Schema]
}

func (p *process) newReader(start sessionStart) (r *reader, err error) {
	r = &reader{process: p, ticket: start.Ticket, viewer: start.Viewer}
	r.registry.Explain = func(err error) error { return fmt.Errorf("read a schema: %w", err) }
	if r.registry.Client, err = sr.NewClient(sr.URLs("http://registry"), sr.HTTPClient(&http.Client{Transport: r})); err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return p.link.Dial(ctx, questionKind, question{Ticket: r.ticket, Broker: address})
	}
	r.client, err = kit.Clients(p.Broker, dial).As(kit.OwnClients + "postgres")()
	return r, err
}

func (r *reader) ask(ctx context.Context, q question) (a answer, err error) {
	conn, err := r.link.Open(ctx, questionKind)
	if err != nil {
		return a, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	lines := child.NewLines(conn)
	q.Ticket = r.ticket
	if err = lines.Send(q); err == nil {
		err = lines.Receive(&a)
	}
	if err == nil && a.Error != "" {
		err = errors.New(a.Error)
	}
	return a, err
}

// Cluster asks for the masks each time, since a role can be taken away, and a new query can copy a masked field.
func (r *reader) Cluster(ctx context.Context) (*tables.Cluster, error) {
	masks, viewer := browse.SecretRules, r.viewer
	if r.HasMasks {
		a, err := r.ask(ctx, question{Masks: true})
		if err != nil {
			return nil, err
		}
		masks, viewer = a.Masks, fmt.Sprint(viewer, a.Masks)
	}
	schemas := tables.GuardSchemas(r.schema, masks)
	return &tables.Cluster{Client: r.client, Timeout: requestTimeout, Schemas: schemas, Masks: masks, Viewer: viewer}, nil
}

func (r *reader) Feed(ctx context.Context, topic string, waits bool) (sql.Feed, error) {
	fetch := func() (sql.Feed, time.Duration, error) {
		a, err := r.ask(ctx, question{Topic: topic, Waits: waits})
		if len(a.Feed.Configs) == 0 && a.Feed.Failure == "" { // a view may be about to be created
			return a.Feed, feedTime / 5, err
		}
		return a.Feed, feedTime, err
	}
	if waits {
		feed, _, err := fetch()
		return feed, err
	}
	return r.feeds.get(topic, fetch)
}

// schema implements browse.Schemas.
func (r *reader) schema(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
	return r.schemas.get(of, func() (*schema.Schema, time.Duration, error) {
		s, isMissing, err := r.registry.Schema(ctx, of)
		if isMissing || errors.Is(err, schema.ErrAmbiguous) { // binary values often only appear to have an id
			return nil, feedTime, nil
		}
		return s, schemaTime, err
	})
}

// RoundTrip implements http.RoundTripper for the registry's client.
func (r *reader) RoundTrip(request *http.Request) (*http.Response, error) {
	a, err := r.ask(request.Context(), question{Registry: request.URL.RequestURI()})
	if err != nil {
		return nil, err
	}
	return &http.Response{StatusCode: a.Status, Body: io.NopCloser(bytes.NewReader(a.Body)), Request: request}, nil
}

// memo keeps answers for a while. Its zero value is ready, and it is safe for concurrent use.
type memo[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]memoEntry[V]
}

type memoEntry[V any] struct {
	value V
	until time.Time
}

// get calls fetch unless it has an answer. That also says how long its result holds. Errors are not kept.
func (m *memo[K, V]) get(key K, fetch func() (V, time.Duration, error)) (V, error) {
	const maxEntries = 1000
	m.mu.Lock()
	known, askedAt := m.entries[key], time.Now()
	m.mu.Unlock()
	if askedAt.Before(known.until) {
		return known.value, nil
	}
	fetched, holds, err := fetch()
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.entries, func(_ K, e memoEntry[V]) bool { return e.until.Before(askedAt) })
	if m.entries == nil {
		m.entries = map[K]memoEntry[V]{}
	}
	if err == nil && len(m.entries) < maxEntries {
		m.entries[key] = memoEntry[V]{fetched, askedAt.Add(holds)}
	}
	return fetched, err
}
