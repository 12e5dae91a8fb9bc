package worker

// Everything that calls a connector's code is a job. A job uses only the worker's options and a function through which
// it asks the worker questions, so it runs the same way in the worker's process and in a child (see children.go).

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/verify"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The kinds of jobs.
const (
	checkJob = "check" // connect.Plugin.Check
	probeJob = "probe" // connect.Plugin.Probe
	planJob  = "plan"  // connect.Plugin.Tasks
	lagJob   = "lag"   // connect.Plugin.Lag
	taskJob  = "task"

	completeJob = "complete"  // host.Query.Complete
	dropSlotJob = "drop slot" // connect.Plugin.DropSlot
	exampleJob  = "example"   // debezium.Describer
)

type job struct {
	Kind       string
	Task       taskID // only the connector is set unless the job is a task
	Generation int
	Config     map[string]string // as stored in the config topic, with unresolved placeholders
	Positions  map[string][]byte `json:",omitempty"` // for lagJob: the stored positions, by canonical source partition
	Change     *host.QueryChange `json:",omitempty"` // for completeJob

	Namesakes map[string]map[string]string `json:",omitempty"` // for probeJob and dropSlotJob; see host.SlotUsers

	Captures []map[string]string `json:",omitempty"` // for completeJob and exampleJob; see state.captures
	Topic    string              `json:",omitempty"` // for exampleJob
}

// outcome is the result of a job.
type outcome struct {
	Problems map[string]string   `json:",omitempty"` // of a check, by option
	Tasks    []map[string]string `json:",omitempty"` // of a plan: the options that differ from the connector's
	Lags     []connect.Lag       `json:",omitempty"`
	Config   map[string]string   `json:",omitempty"` // of completeJob
	Probed   probed              `json:",omitzero"`
	Example  wire.Example        `json:",omitzero"`
}

// do runs a job. activity is nil unless the job is a task.
func (w *Worker) do(ctx context.Context, j job, activity *Activity) (outcome, error) {
	if w.children != nil {
		return w.doInChild(ctx, j, activity)
	}
	return w.options.perform(ctx, j, activity, func(q question) (reply, error) { return w.reply(ctx, j, q) })
}

// perform runs a job in this process.
func (o *Options) perform(ctx context.Context, j job, activity *Activity, ask func(question) (reply, error)) (result outcome, err error) {
	err = host.Guard(func() (err error) {
		switch j.Kind {
		case checkJob:
			config, p, secrets, _ := o.check(j.Config)
			if p == nil {
				return fmt.Errorf("the connector %s is no longer installed", config["connector.class"])
			}
			result.Problems, err = p.Check(o.contextFor(ctx, config["name"], secrets), config)
		case probeJob:
			result.Probed, err = o.probe(ctx, j, ask)
		case dropSlotJob:
			err = o.dropSlot(ctx, j, ask)
		case planJob:
			result.Tasks, err = o.plan(ctx, j.Config)
		case lagJob:
			result.Lags, err = o.measure(ctx, j)
		case completeJob:
			result, err = o.complete(ctx, j)
		case exampleJob:
			result.Example = o.example(ctx, j.Captures, j.Topic, false)
		default:
			t := &task{options: o.forTasksOf(j.Task.Connector), ask: ask, id: j.Task, activity: activity, logger: o.Logger.With("connector", j.Task.Connector, "task", j.Task.Task)}
			err = t.run(ctx, j.Config)
		}
		return err
	})
	return result, err
}

// plan asks a connector for its task configurations.
//
// The result contains only the options that the connector has set for each task. A task inherits all other options from
// the connector's configuration, which is stored unresolved. That way, the config topic contains placeholders rather
// than the secrets they resolve to.
func (o *Options) plan(ctx context.Context, raw map[string]string) (own []map[string]string, err error) {
	ctx, config, plugin, err := o.resolve(ctx, raw)
	if err != nil {
		return nil, err
	}
	most := config.Int("tasks.max")
	var tasks []connect.Config
	switch {
	case plugin.Tasks != nil:
		if tasks, err = plugin.Tasks(ctx, config, most); err != nil {
			return nil, err
		}
		if len(tasks) > most {
			return nil, fmt.Errorf("the connector needs %d tasks, but tasks.max is %d", len(tasks), most)
		}
	case plugin.Source != nil:
		tasks = []connect.Config{nil}
	default:
		tasks = make([]connect.Config, most)
	}
	for _, task := range tasks {
		properties := map[string]string{"task.class": plugin.Class}
		for key, value := range task {
			if value != config[key] {
				properties[key] = value
			}
		}
		own = append(own, properties)
	}
	return own, nil
}

// merged returns the configuration of a task.
func merged(connector, task map[string]string) map[string]string {
	all := maps.Clone(connector)
	maps.Copy(all, task)
	return all
}

// The kinds of questions, and what their Text is.
const (
	askRunning  = "running"  // the task has started
	askProgress = "progress" // see connect.Reporter
	askTrouble  = "trouble"  // see question.Trouble
	askTrack    = "track"    // a topic that the task uses
	askCatchUp  = "catch up" // read the positions that the task's previous instance wrote
	askPosition = "position" // the canonical form of a source partition
	askCount    = "count"    // from a child; see question.Counts

	askSnapshots  = "snapshots"   // the queues of incremental snapshots and verifications
	askSink       = "sink"        // the name of a sink to compare
	askCopySinks  = "copy sinks"  // a table
	askUpserts    = "upserts"     // a table, whose Iceberg sinks with upserts are wanted
	askRepairs    = "repairs"     // the tables that wait for one
	askTableSinks = "table sinks" // the name of a sink to leave out
	askWriters    = "writers"     // a topic

	askTables   = "tables"   // see question.Tables
	askQuery    = "query"    // see question.Query
	askQueries  = "queries"  // see host.Host.Queries
	askRequest  = "request"  // see question.Request
	askOutdated = "outdated" // see host.Host.IsOutdated
	askWorkers  = "workers"  // the names of all workers

	askChangeSources = "change sources" // see host.Host.ChangeSources
	askReached       = "reached"        // see host.Host.Reach

	askDatabases = "databases" // a topic; see host.Host.Databases
)

// question is what a task asks of its worker.
type question struct {
	Kind    string
	Text    string             `json:",omitempty"`
	Counts  *counts            `json:",omitempty"`
	Trouble *Trouble           `json:",omitempty"`
	Tables  []host.TableStatus `json:",omitempty"`
	Query   *host.QueryStatus  `json:",omitempty"`
	Request *host.QueryRequest `json:",omitempty"`
	Reached int64              `json:",omitempty"`
}

type reply struct {
	Outdated   bool   `json:",omitempty"` // the task no longer belongs to the configuration of its connector
	IsAwaited  bool   `json:",omitempty"` // see host.Host.Reach
	Key, Value []byte `json:",omitempty"` // of the record that stores a position

	Snapshots     []incremental.Snapshot `json:",omitempty"`
	Verifications []verify.Verification  `json:",omitempty"` // those that wait
	Mismatches    map[string]int64       `json:",omitempty"` // by table: a number; for askSnapshots, that of the last resolved one
	Sink          *sinkState             `json:",omitempty"`
	Names         []string               `json:",omitempty"`
	Queries       []host.StoredQuery     `json:",omitempty"`
	Sources       []host.ChangeSource    `json:",omitempty"`
}

// reply answers a task's question.
func (w *Worker) reply(ctx context.Context, j job, q question) (r reply, err error) {
	id, s := j.Task, w.state
	switch q.Kind {
	case askRunning:
		w.mu.Lock()
		defer w.mu.Unlock()
		if last := w.reported[id.statusKey()]; last.Progress != "" || !last.isZero() || last.Request != nil { // it is that of the task's previous instance
			delete(w.reported, id.statusKey())
		}
		w.report(id.statusKey(), running, nil)
	case askProgress:
		w.mu.Lock()
		defer w.mu.Unlock()
		if status := w.reported[id.statusKey()]; status.State == running {
			status.Progress = q.Text
			w.writeStatus(id.statusKey(), status)
		}
	case askTrouble:
		w.mu.Lock()
		defer w.mu.Unlock()
		if ctx.Err() == nil { // the status of a stopped task may have been deleted
			w.reportTrouble(id, *q.Trouble)
		}
	case askTables:
		w.mu.Lock()
		defer w.mu.Unlock()
		w.reportTables(id, q.Tables)
	case askQuery:
		w.mu.Lock()
		defer w.mu.Unlock()
		if ctx.Err() == nil {
			w.reportQuery(id, q.Query)
		}
	case askRequest:
		w.reportRequest(j, *q.Request)
	case askOutdated:
		err = w.topics.Sync(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Outdated = s.isOutdated(j)
	case askQueries:
		r.Queries = s.queries()
	case askChangeSources:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Sources = s.changeSources()
	case askReached:
		r.IsAwaited = ctx.Err() == nil && w.reportReached(id, q.Reached)
	case askWorkers:
		r.Names, err = w.allWorkers(ctx)
	case askTrack:
		err = w.track(id, q.Text)
	case askCatchUp:
		if err = w.offsets.catchUp(ctx); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			r.Outdated = s.isOutdated(j)
			r.Names = slices.Clone(s.topics[id.Connector])
		}
	case askSnapshots:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Snapshots, r.Verifications = s.snapshots(id.Connector), s.verifications(id.Connector, isWaiting)
		r.Mismatches = s.resolved(id.Connector)
	case askSink:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Sink, err = s.describeSink(q.Text)
	case askTableSinks:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Names = s.otherConnectors(q.Text, func(_ string, config map[string]string) bool { return w.options.writesTables(config) })
	case askWriters:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Names = s.otherConnectors(id.Connector, func(name string, config map[string]string) bool {
			return w.options.kind(config).name() != "sink" && slices.Contains(s.topics[name], q.Text)
		})
	case askCopySinks:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Names = s.copySinks(id.Connector, q.Text)
	case askUpserts:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Names = s.sinksOf(id.Connector, q.Text, w.options.mayHaveUpserts)
	case askRepairs:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Mismatches = s.unrepaired(id.Connector)
	case askDatabases:
		s.mu.Lock()
		defer s.mu.Unlock()
		r.Names = s.databasesOf(q.Text)
	case askPosition:
		s.mu.Lock()
		defer s.mu.Unlock()
		p := s.positions[id.Connector][q.Text]
		r.Key, r.Value = p.key, p.value
	default:
		err = errors.New("unknown question " + q.Kind)
	}
	return r, err
}

// track records that a connector uses a topic, so that the REST API lists it among the connector's topics.
func (w *Worker) track(id taskID, topic string) error {
	s := w.state
	s.mu.Lock()
	known := slices.Contains(s.topics[id.Connector], topic)
	s.mu.Unlock()
	if known {
		return nil
	}
	value, err := marshal(map[string]any{"topic": map[string]any{"name": topic, "connector": id.Connector, "task": id.Task, "discoverTimestamp": time.Now().UnixMilli()}})
	w.produceStatus("status-topic-"+topic+":connector-"+id.Connector, value)
	return err
}

// forTasksOf returns the options for the tasks of a connector.
func (o *Options) forTasksOf(connector string) *Options {
	if !o.NamesTasks {
		return o
	}
	named := *o
	named.Client = o.Client.As(wire.ConnectorClientID(connector))
	named.Access.Options = append(slices.Clip(o.Access.Options), kgo.ClientID(wire.ConnectorClientID(connector)))
	return &named
}
