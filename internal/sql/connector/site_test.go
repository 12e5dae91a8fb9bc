package connector_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/internal/sql/render"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/test/harness"
)

// site is a broker, a schema registry and a worker.
type site struct {
	*testing.T
	cluster  *tables.Cluster
	url      string
	registry *sr.Client
	isPair   atomic.Bool // see addWorker
}

// newSite returns one whose lookups wait only briefly for a row.
func newSite(t *testing.T) *site { return newSiteWith(t, pluginWaiting(100*time.Millisecond), nil) }

func pluginWaiting(forMisses time.Duration) *connect.Plugin {
	plugin := queries.Plugin("test", 1<<30)
	queries.SetMissWait(plugin, forMisses)
	return plugin
}

// newSiteWith takes the dialer of the queries' clients, or nil.
func newSiteWith(t *testing.T, plugin *connect.Plugin, dial kit.Dial, options ...gregortest.Option) *site {
	return newSiteOf(t, []*connect.Plugin{plugin}, dial, options...)
}

func newSiteOf(t *testing.T, plugins []*connect.Plugin, dial kit.Dial, options ...gregortest.Option) *site {
	s, broker := &site{T: t}, gregortest.Start(t, options...)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond))
	s.must(err)
	t.Cleanup(client.Close)
	registryURL := s.startRegistry(broker.Addr())
	s.cluster = &tables.Cluster{Client: client, Timeout: time.Minute, Schemas: s.schema}
	s.url, _ = workertest.StartWith(t, broker.Addr(), func(o *worker.Options) {
		o.Plugins = append(o.Plugins, plugins...)
		o.Files = filepath.Dir(t.TempDir())
		o.Access = kit.AccessThrough(broker.Addr(), dial)
		o.Registry.URL, o.NodesBelow = registryURL, s.nodesBelow
	})
	return s
}

// nodesBelow finds no older nodes. The workers count each other by asking for all.
func (s *site) nodesBelow(version int) []string {
	if version < math.MaxInt || !s.isPair.Load() {
		return nil
	}
	return []string{"node 0", "node 1"}
}

func (s *site) startRegistry(broker string) (url string) {
	g := registry.New(registry.Options{Client: kit.Clients(broker, nil), Logger: slog.New(slog.DiscardHandler)})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.Serve(w, r, r.URL.EscapedPath(), nil) }))
	s.Cleanup(g.Close)
	s.Cleanup(web.Close)
	var err error
	s.registry, err = sr.NewClient(sr.URLs(web.URL))
	s.must(err)
	return web.URL
}

func (s *site) schema(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
	found, isMissing, err := lookup.Registry{Client: s.registry, Explain: func(err error) error { return err }}.Schema(ctx, of)
	if isMissing {
		return nil, nil
	}
	return found, err
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) createTopic(name string, partitions int32, policy string) {
	s.Helper()
	configs := map[string]*string{"cleanup.policy": &policy, "retention.ms": new("-1")}
	_, err := kadm.NewClient(s.cluster.Client).CreateTopic(s.Context(), partitions, 1, configs, name)
	s.must(err)
}

// produce writes copies of records, and keeps their order across topics and partitions only from one call to the next.
func (s *site) produce(records ...kgo.Record) {
	s.Helper()
	var all []*kgo.Record
	for _, r := range records {
		all = append(all, &r)
	}
	s.must(s.cluster.Client.ProduceSync(s.Context(), all...).FirstErr())
}

func (s *site) call(_ context.Context, method, path string, body, into any) error {
	return workertest.Call(method, s.url+path, body, into)
}

// outcome is what a script or a continuous query gives. The rows are JSON.
type outcome struct {
	rows, warnings, notices []string
	err                     error
}

// try runs a script, whose statements may replace queries.
func (s *site) try(script string) (o outcome) {
	warn := func(text string) { o.warnings = append(o.warnings, text) }
	session := sql.NewSession(new(*s.cluster), scan.Options{Workers: 2, Memory: 1 << 28, Progress: new(scan.Progress), Warn: warn})
	notice := func(text string) { o.notices = append(o.notices, text) }
	session.Options.Note = notice
	session.EnableQueries(sql.Queries{Connect: s.call, Replaces: true, Notice: notice, OnRebuild: func(*host.RebuildStatus) {}})
	session.Text = script
	statements, err := syntax.Parse(script)
	var text bytes.Buffer
	out := render.JSON(&text)
	for i := 0; i < len(statements) && err == nil; i++ {
		err = session.Run(s.Context(), statements[i], out)
	}
	s.must(out.Flush())
	o.rows, o.err = strings.FieldsFunc(text.String(), func(c rune) bool { return c == '\n' }), err
	return o
}

// run returns the rows of a script that must succeed.
func (s *site) run(script string) []string {
	s.Helper()
	o := s.try(script)
	if o.err != nil {
		s.Fatalf("%s\n%v", script, o.err)
	}
	return o.rows
}

// records returns the committed records of a topic, partition by partition.
func (s *site) records(name string) (all []kgo.Record) {
	s.Helper()
	topic, err := s.cluster.Topic(s.Context(), syntax.Name{Text: name})
	s.must(err)
	ranges, err := s.cluster.Ranges(s.Context(), topic, admin.Position{Kind: admin.Earliest}, true)
	s.must(err)
	source := browse.NewSource(s.cluster.Client, topic, time.Minute)
	for _, part := range ranges {
		s.must(source.Scan(s.Context(), part.Partition, part.From, part.To, func(r *browse.Record) error {
			if r.Transaction == "" {
				all = append(all, kgo.Record{Partition: part.Partition, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Timestamp: r.Time()})
			}
			return nil
		}))
	}
	return all
}

// values returns the values of a topic, sorted. With folds, it returns only the latest of each key.
func (s *site) values(topic string, folds bool) []string {
	latest := map[string]string{}
	for i, r := range s.records(topic) {
		key := string(r.Key)
		if !folds {
			key = fmt.Sprint(i)
		}
		if latest[key] = string(r.Value); r.Value == nil && folds {
			delete(latest, key)
		}
	}
	return slices.Sorted(maps.Values(latest))
}

// progress is how far the only task of a query has got.
type progress struct {
	host.QueryStatus
	failure string
	isAtEnd bool // it has committed all its input
}

func (s *site) progressOf(name string) (p progress) {
	s.Helper()
	var status struct {
		Tasks []struct {
			State, Trace string
			Query        host.QueryStatus
		}
	}
	var offsets struct{ Lag struct{ Records *int64 } }
	s.must(s.call(s.Context(), http.MethodGet, "/connectors/"+name+"/offsets?expand=lag", nil, &offsets))
	s.must(s.call(s.Context(), http.MethodGet, "/connectors/"+name+"/status", nil, &status))
	if len(status.Tasks) != 1 {
		return p
	}
	task, lag := status.Tasks[0], offsets.Lag.Records
	if task.State == "FAILED" {
		p.failure = task.Trace
	}
	p.QueryStatus, p.isAtEnd = task.Query, lag != nil && *lag == 0
	return p
}

// awaitEnd returns a query's status once it has committed all its input.
func (s *site) awaitEnd(name string) host.QueryStatus {
	s.Helper()
	var p progress
	harness.Retry(s, func() error {
		if p = s.progressOf(name); p.failure != "" {
			s.Fatalf("%s has failed: %s", name, p.failure)
		}
		if !p.isAtEnd {
			return fmt.Errorf("%s has a lag, and the status %+v", name, p)
		}
		return nil
	})
	return p.QueryStatus
}

// awaitState waits until the only task of a query has a state.
func (s *site) awaitState(name, state string) {
	harness.Retry(s, func() error {
		var status struct{ Tasks []struct{ State string } }
		s.must(s.call(s.Context(), http.MethodGet, "/connectors/"+name+"/status", nil, &status))
		if len(status.Tasks) != 1 || status.Tasks[0].State != state {
			return fmt.Errorf("%s has the tasks %v", name, status.Tasks)
		}
		return nil
	})
}

// awaitValues waits until get returns the wanted values.
func (s *site) awaitValues(what string, want []string, get func() []string) {
	s.Helper()
	slices.Sort(want)
	harness.Retry(s, func() error { return compareValues(what, get(), want) })
}

// compareValues takes sorted values.
func compareValues(what string, got, want []string) error {
	if slices.Equal(got, want) {
		return nil
	}
	lacks := func(a, b []string) []string {
		missing := slices.DeleteFunc(slices.Clone(b), func(text string) bool { return slices.Contains(a, text) })
		return missing[:min(len(missing), 5)]
	}
	return fmt.Errorf("%s\ngot %d rows, want %d\nmissing: %s\nextra: %s", what, len(got), len(want), lacks(got, want), lacks(want, got))
}
