package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// plan is an attempt to divide a connector's work into tasks.
type plan struct {
	config map[string]string
	halts  int // connector.halts at its start
	cancel context.CancelFunc
	err    error
}

// lead performs the leader's duties: it plans tasks for connectors with a new configuration, and starts a rebalance
// when the group's tasks have changed. The caller holds w.state.mu and w.mu.
func (w *Worker) lead() {
	for name, p := range w.plans {
		if c := w.state.connectors[name]; c == nil || c.config == nil || !maps.Equal(c.config, p.config) || c.halts != p.halts {
			p.cancel()
			delete(w.plans, name)
		}
	}
	for name, c := range w.state.connectors {
		key := "connector-" + name
		p := w.plans[name]
		switch {
		case c.config == nil:
		case c.target != started:
			w.report(key, c.target, nil)
		case p != nil && p.err != nil:
			w.report(key, failed, p.err)
		case p == nil && w.isNewHome(name, c):
			w.startPlan(name, c)
		case c.planned:
			w.report(key, running, nil)
			w.serveRequest(name, c)
		case p == nil:
			w.startPlan(name, c)
		}
	}
	for key := range w.state.statuses {
		if name, ok := strings.CutPrefix(key, "connector-"); ok && w.state.connectors[name] == nil {
			w.deleteStatus(key)
		}
	}
	if !slices.Equal(w.assigned, w.state.tasks()) {
		w.member.joinAgain()
	}
}

func (w *Worker) startPlan(name string, c *connector) {
	ctx, cancel := context.WithCancel(w.background)
	p := &plan{config: c.config, halts: c.halts, cancel: cancel}
	w.plans[name] = p
	w.stopped.Go(func() {
		defer w.wake()
		err := w.planTasks(ctx, name, p.config)
		if err != nil && ctx.Err() == nil && !errors.Is(err, errNotLeading) {
			w.logger.Error("connector failed", "connector", name, "error", err)
			w.mu.Lock()
			defer w.mu.Unlock()
			p.err = err
		}
	})
}

// planTasks asks a connector for its task configurations and writes them.
func (w *Worker) planTasks(ctx context.Context, name string, raw map[string]string) error {
	planned, err := w.do(ctx, job{Kind: planJob, Task: taskID{Connector: name}, Config: raw}, nil)
	if err != nil {
		return err
	}
	w.setHomes(ctx, raw, planned.Tasks)
	if w.options.isQuery(raw) { // one task uses all cores of its worker
		if workers, err := w.allWorkers(ctx); err == nil {
			planned.Tasks = planned.Tasks[:min(len(planned.Tasks), max(len(workers), 1))]
		}
	}
	var records []*kgo.Record
	for i, properties := range planned.Tasks {
		r, err := configRecord("task-"+name+"-"+strconv.Itoa(i), map[string]any{"properties": properties})
		if err != nil {
			return err
		}
		records = append(records, r)
	}
	commit, err := configRecord("commit-"+name, map[string]any{"tasks": len(planned.Tasks)})
	if err != nil {
		return err
	}
	return w.configs.write(ctx, func() ([]*kgo.Record, error) {
		w.state.mu.Lock()
		c := w.state.connectors[name]
		old := 0
		valid := c != nil && maps.Equal(c.config, raw) && c.target == started
		if valid {
			old = len(c.tasks)
		}
		w.state.mu.Unlock()
		if !valid {
			return nil, nil
		}
		return append(records, commit), w.offsets.fence(ctx, name, old)
	})
}

func (o *Options) transactionalID(t taskID) string {
	return fmt.Sprintf("%s-%s-%d", o.Group, t.Connector, t.Task)
}

func configRecord(key string, value any) (*kgo.Record, error) {
	r := &kgo.Record{Key: []byte(key)}
	var err error
	if value != nil {
		r.Value, err = marshal(value)
	}
	return r, err
}

// configWriter writes to the config topic. Its transactional ID fences former leaders.
type configWriter struct {
	worker *Worker
	mu     sync.Mutex
	client *kgo.Client // nil if this worker is not the leader, or after an error
}

// errNotLeading means that another worker has to carry out a change.
var errNotLeading = errors.New("this worker no longer leads the group")

// write writes the records that decide returns, and waits until w.state includes them. Calls are serialized, so
// decide sees a state that includes all earlier changes.
func (c *configWriter) write(ctx context.Context, decide func() ([]*kgo.Record, error)) (err error) {
	w := c.worker
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(w.background, cancel)() // a worker that has stopped no longer reads the topics
	c.mu.Lock()
	defer c.mu.Unlock()
	w.mu.Lock()
	leading := w.leading
	w.mu.Unlock()
	if !leading {
		return errNotLeading
	}
	if c.client == nil {
		c.client, err = w.options.Client(kgo.TransactionalID(wire.ConfigWriterPrefix+w.options.Group), kgo.TransactionTimeout(2*brokerTimeout),
			kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(brokerTimeout))
		if err != nil {
			return err
		}
		if _, _, err = c.client.ProducerID(ctx); err == nil {
			err = w.topics.Sync(ctx) // read what the previous leader has written
		}
	}
	var refusal error
	defer func() {
		if err != nil && refusal == nil && c.client != nil {
			c.client.Close() // after an error, the state of the client's transaction is unknown
			c.client = nil
		}
	}()
	if err != nil {
		return err
	}
	var records []*kgo.Record
	if records, refusal = decide(); refusal != nil || len(records) == 0 {
		return refusal
	}
	refusal = w.state.claim(records)
	if refusal != nil {
		return refusal
	}
	for _, r := range records {
		r.Topic, r.Partition = w.options.ConfigTopic, 0
	}
	if err = c.client.BeginTransaction(); err == nil {
		if err = c.client.ProduceSync(ctx, records...).FirstErr(); err == nil {
			err = c.client.EndTransaction(ctx, kgo.TryCommit)
		}
	}
	if err != nil {
		return fmt.Errorf("write to the config topic: %w", err)
	}
	return w.topics.AwaitRecords(ctx, records)
}

func (c *configWriter) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client != nil {
		c.client.Close()
		c.client = nil
	}
}
