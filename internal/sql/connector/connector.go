// Package connector runs continuous queries. Each is a connector whose tasks are the instances of one stream application, exactly
// once and with stores on disk. Package continuous has decided the steps; this one builds their topology, and translates
// what the streams library reports into the terms of SQL.
package connector

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/lookup"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/streams"
)

// requestTimeout limits a request to a broker or the registry, with its retries.
const requestTimeout = 30 * time.Second

// deliveryTimeout is the default of delivery.timeout.ms in Kafka's producers.
const deliveryTimeout = 2 * time.Minute

// engine is what the queries of a process share.
type engine struct {
	memory   continuous.Memory
	buffers  *streams.BufferPool
	stores   streamhook.StorePool
	limits   blocks.Limits
	missWait time.Duration
	// versionWait is how long after a deletion a producer can still deliver an older version of its key.
	versionWait time.Duration
	cacheLimits cacheLimits
	// These are zero except in tests.
	alterPlan  func(*continuous.Plan)
	omitted    guard
	atPhaseEnd func(ctx context.Context, phase string)

	mu         sync.Mutex
	reserved   int64
	storeBytes int64
	cached     int64           // see takeForCache
	building   map[string]bool // the applications that have a reservation
}

// Plugin returns the connector. Its queries use at most half of the limit together.
func Plugin(version string, limit int64) *connect.Plugin {
	memory := continuous.Memory(limit / 2)
	return &connect.Plugin{
		Class: wire.QueryClass, Version: version,
		Private: &engine{memory: memory, buffers: streams.NewBufferPool(memory.Buffers()), stores: streamhook.NewStorePool(memory.Stores(0)),
			limits: blocks.UsualLimits, missWait: continuous.MissWait, versionWait: deliveryTimeout, cacheLimits: usualCacheLimits,
			building: map[string]bool{}},
		Options: []connect.Option{
			{Name: wire.QueryOption, Required: true, Importance: "HIGH", DisplayName: "SQL",
				Doc: "One CREATE TABLE … AS SELECT or INSERT INTO, after any SET and CREATE TEMPORARY TABLE statements."},
			{Name: continuous.FromOption, Default: continuous.Earliest, Allowed: []string{continuous.Earliest, continuous.Latest}, DisplayName: "Start",
				Doc: "Whether the query begins with the records that its streams have, or after them. Tables are always read whole."},
			{Name: wire.QueryTablesOption, Importance: "LOW", DisplayName: "Columns",
				Doc: "The columns of the query's topics, as declarations. If it is not set, the worker takes them from a sample when it stores the query."},
			{Name: "tasks.max", Type: connect.IntOption, Default: strconv.Itoa(continuous.UsualTasks), DisplayName: "Tasks max", Check: checkTasks,
				Doc: "The most workers that share the query's partitions."},
			{Name: continuous.LossOption, Default: continuous.Fail, Allowed: []string{continuous.Fail, continuous.Continue},
				Importance: "LOW", DisplayName: "Data loss policy",
				Doc: `What a task does if records were deleted before it read them. With "continue", it counts them, warns, and reads on.`},
		},
		Others: []connect.OtherOptions{
			{Names: []string{wire.QueryAssignedPrefix + "*"}, Treatment: connect.Implemented},
			{Names: []string{"key.converter", "key.converter.*", "value.converter", "value.converter.*", "header.converter", "header.converter.*"},
				Treatment: connect.Harmless, Reason: "a query recognizes the format of each record"},
			{Names: []string{"transforms", "transforms.*", "predicates", "predicates.*", "topics", "topics.regex", "errors.*"}, Treatment: connect.Refused,
				Reason: "a query's SQL says what it reads and does; SET changes errors.tolerance there"},
		},
	}
}

func checkTasks(text string) error {
	if n, _ := strconv.Atoi(text); n < 1 || n > host.MaxTasks { // the worker has checked that it is a number
		return fmt.Errorf("it must be from 1 to %d", host.MaxTasks)
	}
	return nil
}

// Complete implements host.Query.
func (e *engine) Complete(ctx context.Context, change host.QueryChange) (map[string]string, string, error) {
	h := host.Of(ctx)
	cluster, err := openCluster(h)
	if err != nil {
		return nil, "", err
	}
	defer cluster.Client.Close()
	cluster.Example, cluster.Planned = examplesOf(change, cluster), continuous.PlannedTopics(ctx, change.Planned)
	c := &continuous.Completion{QueryChange: change, Cluster: cluster, Registry: h.Registry, Memory: e.memory, HasStateDir: h.StateDir != ""}
	config, err := c.Complete(ctx)
	if mistake, ok := errors.AsType[*syntax.Error](err); ok {
		line, column := mistake.Position(change.Given[wire.QueryOption])
		placed := *mistake
		placed.Message = fmt.Sprintf("%s (line %d, column %d)", mistake.Message, line, column)
		return nil, placed.Error(), nil
	} else if refusal, ok := errors.AsType[*continuous.Refusal](err); ok {
		return nil, refusal.Reason, nil
	}
	isNew := !slices.Contains(host.Applications(change.Stored), config[wire.QueryApplicationOption])
	if err == nil && isNew && !change.IsTrial {
		err = pinNewQuery(ctx, cluster, config)
	}
	return config, "", err
}

func openCluster(h host.Host) (*tables.Cluster, error) {
	schemas, err := schemasOf(h)
	if err != nil {
		return nil, err
	}
	client, err := h.Client()
	return &tables.Cluster{Client: client, Timeout: requestTimeout, Schemas: schemas}, err
}

// schemasOf returns nil for a worker without a registry.
func schemasOf(h host.Host) (browse.Schemas, error) {
	if h.Registry.URL == "" {
		return nil, nil
	}
	client, err := sr.NewClient(sr.URLs(h.Registry.URL), sr.HTTPClient(&http.Client{Transport: h.Registry.Transport, Timeout: requestTimeout}))
	return func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		s, isMissing, err := lookup.Registry{Client: client, Explain: func(err error) error { return err }}.Schema(ctx, of)
		if isMissing {
			return nil, nil
		}
		return s, err
	}, err
}

// fitTogether reports whether the previous generation of a query leaves room for the next one, or else that runs already.
func (e *engine) fitTogether(previous, next connect.Config) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	needed := continuous.Reservation(previous) + continuous.Reservation(next)
	return e.reserved+needed <= e.memory.Reservable() || e.building[next[wire.QueryApplicationOption]]
}

// reserve takes a task's part of the memory.
func (e *engine) reserve(config connect.Config) (release func(), err error) {
	bytes := continuous.Reservation(config)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.reserved+bytes > e.memory.Reservable() {
		return nil, &connect.RetryError{Err: fmt.Errorf("the query %s does not fit into this worker's memory: it needs %s, and other queries have %s of %s; "+
			"drop one, add a node, or raise connector.memory.bytes",
			config["name"], bytesize.Format(bytes), bytesize.Format(e.reserved), bytesize.Format(e.memory.Reservable()))}
	}
	e.reserved += bytes
	e.fitStores()
	e.building[config[wire.QueryApplicationOption]] = true
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.reserved -= bytes
		e.fitStores()
		delete(e.building, config[wire.QueryApplicationOption])
	}, nil
}

// cacheStep is how finely the stores' memory follows that of the cached tables, which grow row by row.
const cacheStep = 256 << 10

// fitStores gives the stores the memory that is neither reserved nor has a cached table. The caller holds mu.
func (e *engine) fitStores() {
	if size := e.memory.Stores(e.reserved + e.cached/cacheStep*cacheStep); size != e.storeBytes {
		e.storeBytes = size
		e.stores.Resize(size)
	}
}
