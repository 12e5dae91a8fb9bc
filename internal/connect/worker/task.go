package worker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/transient"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// task runs one task of a connector.
type task struct {
	options *Options
	ask     func(question) (reply, error)
	id      taskID
	logger  *slog.Logger
	stored  map[string]string // the configuration without defaults, and with its placeholders

	activity  *Activity
	skipped   skipLog
	tolerance *tolerance
	pipeline  *pipeline.Pipeline
	topics    map[string]bool  // topics that the task has used
	highest   map[string]int32 // by topic: the highest partition that a record has named
	limits    kit.BatchLimits
	targets   kit.Destinations

	transaction transaction
	mismatches  mismatchLog
	tableTopics *tableTopics
	labels      map[string]host.TableLabel // by topic: the tables that the task has seen, also before it restarted
	keys        map[string][]byte          // by canonical source partition: the key of the record that stores its position
	progress    string                     // the last progress that the task has reported
	progressAt  time.Time                  // and when

	trouble       troubleLog
	started       bool // the current attempt has got as far as running
	couldNotStart bool // the previous one has not
}

// kafkaError is an error that may go away when the task restarts.
type kafkaError struct{ err error }

func (e *kafkaError) Error() string { return e.err.Error() }
func (e *kafkaError) Unwrap() error { return e.err }

// restartsTask reports whether a task that has ended with an error runs again.
func restartsTask(err error) bool {
	_, isKafkas := errors.AsType[*kafkaError](err)
	_, isTables := errors.AsType[*tablesink.RestartError](err)
	return isKafkas || isTables || transient.Is(err)
}

// run runs the task until it fails or the context is canceled.
func (t *task) run(ctx context.Context, raw map[string]string) error {
	ctx, config, plugin, err := t.options.resolve(ctx, raw)
	if err != nil {
		return err
	}
	t.stored, t.tolerance = raw, t.newTolerance(config)
	t.skipped.logger, t.trouble.logger, t.trouble.ask = t.logger, t.logger, t.ask
	defer t.skipped.flush()
	ctx = t.withSkip(ctx)
	t.transaction.longest = timeoutOf(config) * 3 / 4
	for {
		t.topics, t.keys = map[string]bool{}, map[string][]byte{}
		t.highest = map[string]int32{}
		t.mismatches.reset()
		if t.pipeline, err = pipeline.New(config, t.options.Registry); err != nil {
			return err
		}
		t.pipeline.OnSkip = t.tolerance.skip
		err = kindOf(plugin).run(ctx, t, config, plugin)
		t.trouble.endWaits()
		if !restartsTask(err) || ctx.Err() != nil {
			return err
		}
		t.activity.Retries.Add(1)
		t.logRestart(err)
		t.trouble.retrying(err)
		t.couldNotStart, t.started = !t.started, false
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(t.options.HeartbeatInterval + time.Second):
			// The wait is longer than a heartbeat interval, so if the task has been assigned to another worker, this
			// worker has found out by now.
		}
	}
}

// logRestart logs why the task restarts. Only a new client can write to a topic that has got a new id, as after a restore
// from the trash. One such restart is no reason to act: sources that depend on the earlier records then check for them.
func (t *task) logRestart(err error) {
	if errors.Is(err, kerr.UnknownTopicID) && !t.trouble.isRetrying() {
		t.logger.Info("restarting the task to look up its topics again", "reason", err)
		return
	}
	t.logger.Warn("restarting the task", "error", err)
}

// running reports that the task has started, which clears its progress.
func (t *task) running() {
	t.progress, t.progressAt = "", time.Time{}
	t.started = true
	if t.couldNotStart { // other errors may come back when the task does its work
		t.trouble.recovered()
	}
	_, _ = t.ask(question{Kind: askRunning})
	t.trouble.resend()
}

// progressInterval is the minimum time between two progress reports. Each report is a record in the status topic.
const progressInterval = time.Second

// reportProgress adds a source's progress to the task's status. When the source has finished and its progress text
// becomes empty, that is reported without waiting for progressInterval.
func (t *task) reportProgress(source connect.Source) {
	reporter, ok := source.(connect.Reporter)
	if !ok {
		return
	}
	if text := reporter.Progress(); text != t.progress && (text == "" || time.Since(t.progressAt) >= progressInterval) {
		t.progress, t.progressAt = text, time.Now()
		_, _ = t.ask(question{Kind: askProgress, Text: text})
	}
}

// track tells the worker that the task uses a topic.
func (t *task) track(topic string) error {
	_, err := t.ask(question{Kind: askTrack, Text: topic})
	return err
}

// position returns the position at which the task resumes reading a source partition, or nil.
func (t *task) position(source map[string]any) (position map[string]any) {
	if stored, _ := t.ask(question{Kind: askPosition, Text: canonical(source)}); stored.Value != nil {
		_ = parseNumbers(stored.Value, &position) // the worker keeps only valid positions
	}
	return position
}

// decodePosition is like position, for a position that host.Stored has made. It leaves into as it is if there is none.
func (t *task) decodePosition(source map[string]any, into any) {
	if stored, _ := t.ask(question{Kind: askPosition, Text: canonical(source)}); stored.Value != nil {
		_ = json.Unmarshal(stored.Value, into) // the task has written it
	}
}

// positionKey returns the key of the record that stores the position for a source partition. id is its canonical form.
func (t *task) positionKey(id string, source map[string]any) ([]byte, error) {
	if key := t.keys[id]; key != nil {
		return key, nil
	}
	stored, err := t.ask(question{Kind: askPosition, Text: id})
	if err == nil && stored.Key == nil {
		stored.Key, err = marshal([]any{t.id.Connector, source})
	}
	t.keys[id] = stored.Key
	return stored.Key, err
}

// newTopic describes a topic that a connector creates.
type newTopic struct {
	partitions  int32
	replication int16
	configs     map[string]*string
}

func createTopic(ctx context.Context, client *kgo.Client, name string, settings newTopic) error {
	cluster := kadm.NewClient(client)
	if found, err := cluster.ListTopics(ctx, name); err != nil {
		return &kafkaError{err}
	} else if found.Has(name) && found[name].Err == nil {
		return nil
	}
	answer, err := cluster.CreateTopic(ctx, settings.partitions, settings.replication, settings.configs, name)
	if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	explained := fmt.Errorf("create topic %s: %w", name, admin.Explain(err, answer.ErrMessage))
	if code := (*kerr.Error)(nil); !errors.As(err, &code) || code.Retriable {
		return &kafkaError{explained} // for example, there is no controller at the moment
	}
	return explained
}

// readLimit reads a topic's maximum batch size, and reports whether it has changed. A producer that does not know this
// limit can put small records into a batch that is too large for the broker.
func (t *task) readLimit(ctx context.Context, client *kgo.Client, topic string) (changed bool, err error) {
	configs, err := admin.New(client, brokerTimeout).Configs(ctx, admin.TopicResource(topic))
	var missing *admin.NotFoundError // Apache Kafka may not know the configs of a new topic yet
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.As(err, &missing) {
		return false, nil
	} else if err != nil {
		return false, &kafkaError{err}
	}
	limit, isKnown := kit.LargestBatch, false
	for _, c := range configs {
		if limitsBatch := c.Key == "max.message.bytes" || c.Key == "segment.bytes"; limitsBatch && c.Value != nil {
			n, err := strconv.Atoi(*c.Value)
			if err != nil {
				return false, err
			}
			limit, isKnown = min(limit, n), true
		}
	}
	if !isKnown {
		return false, nil
	}
	old := t.limits.Of(topic)
	t.limits.Set(topic, limit)
	return t.limits.Of(topic) != old, nil
}

// isTooLarge reports whether a broker has refused a batch because of max.message.bytes or segment.bytes.
func isTooLarge(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
}

// source copies records from an external system to Kafka.
func (t *task) source(ctx context.Context, config connect.Config, plugin *connect.Plugin) error {
	options := []kgo.Opt{kgo.RecordPartitioner(newPartitioner()), kgo.ProducerBatchCompression(compression(config)), kgo.ProducerBatchMaxBytesFn(t.limits.Of)}
	if t.options.ExactlyOnce {
		options = append(options, kgo.TransactionalID(t.options.transactionalID(t.id)), kgo.TransactionTimeout(timeoutOf(config)))
	}
	client, err := t.options.Client(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	defer t.abort(client)
	if t.options.ExactlyOnce {
		_, _, err := client.ProducerID(ctx) // fences any previous instance, even on another worker
		if errors.Is(err, kerr.InvalidTransactionTimeout) {
			return fmt.Errorf("the brokers do not allow a transaction timeout of %d ms; set producer.override.transaction.timeout.ms to at most their transaction.max.timeout.ms: %w",
				timeoutOf(config).Milliseconds(), err)
		} else if err != nil {
			return &kafkaError{err}
		}
	}
	state, err := t.ask(question{Kind: askCatchUp})
	if err != nil {
		return &kafkaError{err}
	} else if state.Outdated {
		return nil
	}
	left, err := t.ask(question{Kind: askRepairs})
	if err != nil {
		return &kafkaError{err}
	}
	t.mismatches.resume(left.Mismatches)
	ctx = withTopics(ctx, config, state.Names)
	source, err := plugin.Source(ctx, config, t.position)
	if err != nil {
		return err
	}
	t.tableTopics = t.watchTableTopics(ctx, client, source, config)
	source = t.withSnapshots(ctx, source, config)
	defer func() {
		if err := source.Close(); err != nil {
			t.logger.Warn("cannot close the source", "error", err)
		}
	}()
	if err := t.tableTopics.start(ctx); err != nil {
		return err
	}
	writing, done := t.writeContext(ctx)
	defer done()
	t.running()
	for ctx.Err() == nil {
		t.reportProgress(source)
		started := time.Now()
		polled, err := source.Poll(ctx)
		if err != nil {
			return err
		}
		if err := t.tableTopics.check(ctx); err != nil {
			return err
		}
		polled = t.withMismatches(append(polled, t.tableTopics.news(polled)...))
		if len(polled) == 0 || ctx.Err() != nil {
			t.trouble.recovered()
			continue
		}
		t.activity.Transfers.since(started)
		if err := t.write(writing, client, config, polled); err != nil {
			return err
		}
		if c, ok := source.(connect.Committer); ok && t.transaction.held == nil {
			if err := c.Commit(ctx); err != nil {
				return err
			}
		}
		t.trouble.recovered()
	}
	return nil
}

var errNoTopic = errors.New("the connector returned a record without a topic")

// write writes a batch of records and their source positions. With transactions, both become visible together.
func (t *task) write(ctx context.Context, client *kgo.Client, config connect.Config, polled []connect.SourceRecord) error {
	records := make([]*kgo.Record, 0, len(polled))
	converted := make([]*kgo.Record, len(polled)) // nil for records that are not written
	latest := lastOfEachSource(polled)
	read, written := 0, 0
	for i := range polled {
		r := &polled[i]
		if r.Err != nil {
			read++
			if !t.tolerance.tolerate(r.Err, r.Topic, r.Value) {
				return r.Err
			}
			continue
		}
		if r.Topic == "" {
			if r.Key != nil || r.Value != nil {
				return errNoTopic
			}
			continue
		}
		read++
		if t.tableTopics.drops(r) {
			continue
		}
		table, err := t.tableTopics.admit(ctx, r)
		if err != nil {
			return err
		}
		k, err := t.pipeline.ToKafka(&r.Record)
		if err != nil {
			err = fmt.Errorf("%s: %w", describeRecord(r), err)
			if !t.tolerance.tolerate(err, r.Topic, r.Value) {
				return err
			}
			continue
		}
		if k == nil {
			continue
		}
		if !t.topics[k.Topic] {
			if err := t.tableTopics.createCompacted(ctx, table, r, k); err != nil {
				return withRouter(err, config, k.Topic)
			}
			if err := t.prepareTopic(ctx, client, config, k.Topic); err != nil {
				return err
			}
		}
		if err := t.targets.Unconditional(ctx, client, k); err != nil {
			return &kafkaError{err}
		}
		t.awaitPartition(ctx, client, k)
		if err := t.tableTopics.note(ctx, table, r, k); err != nil {
			return err
		}
		records, converted[i] = append(records, k), k
	}
	if err := t.tableTopics.store(ctx, latest); err != nil {
		return err
	}
	t.tableTopics.place(records)
	t.activity.read(read)
	t.activity.Active.Store(int64(read))
	defer t.activity.Active.Store(0)
	started := time.Now()
	for len(records)+len(latest) > 0 || t.transaction.held != nil {
		rejected, err := t.commit(ctx, client, records, latest, polled[len(polled)-1].Provisional)
		if err != nil {
			return err
		}
		if len(rejected) == 0 {
			break
		}
		if records, err = t.withoutRejected(ctx, client, records, rejected); err != nil {
			return err
		}
	}
	for i, k := range converted {
		if k != nil && k.Offset >= 0 { // it is -1 for a rejected record
			polled[i].Offset = &k.Offset
			written++
		}
	}
	t.activity.wrote(written)
	t.activity.committed(started)
	return nil
}

// describeRecord names a source's record in an error, by its key, or else by its first field or its position.
func describeRecord(r *connect.SourceRecord) string {
	row, _ := r.Value.(*connect.Struct)
	if row != nil && strings.HasSuffix(row.Schema.Name, ".Envelope") { // a change event
		after, _ := row.Get("after").(*connect.Struct)
		before, _ := row.Get("before").(*connect.Struct)
		row = cmp.Or(after, before)
	}
	switch {
	case r.Key != nil:
		return fmt.Sprintf("record with the key %.200s for %s", convert.FormatText(r.KeySchema, r.Key), r.Topic)
	case row != nil && len(row.Values) > 0 && row.Values[0] != nil:
		first := row.Schema.Fields[0]
		return fmt.Sprintf("record with %s=%.200s for %s", first.Name, convert.FormatText(first.Schema, row.Values[0]), r.Topic)
	case r.Position != nil:
		return fmt.Sprintf("record at %.200s for %s", canonical(r.Position), r.Topic)
	}
	return "record for " + r.Topic
}

// lastOfEachSource returns the last record from each source. The task stores only these records' positions.
func lastOfEachSource(polled []connect.SourceRecord) map[string]connect.SourceRecord {
	latest := map[string]connect.SourceRecord{}
	for i, r := range polled {
		// Consecutive records usually share one map, and comparing pointers is much cheaper than encoding the map.
		if r.Source != nil && (i+1 == len(polled) || reflect.ValueOf(r.Source).Pointer() != reflect.ValueOf(polled[i+1].Source).Pointer()) {
			latest[canonical(r.Source)] = r
		}
	}
	return latest
}

// prepareTopic creates a topic, if it does not exist, before the task first writes to it.
func (t *task) prepareTopic(ctx context.Context, client *kgo.Client, config connect.Config, topic string) error {
	if err := createTopic(ctx, client, topic, topicSettings(config, topic)); err != nil {
		return withRouter(err, config, topic)
	}
	if _, err := t.readLimit(ctx, client, topic); err != nil {
		return err
	}
	t.topics[topic] = true
	return t.track(topic)
}

// withoutRejected is called after brokers have rejected some of the records. It returns the records that have to be
// written again.
func (t *task) withoutRejected(ctx context.Context, client *kgo.Client, records []*kgo.Record, rejected map[*kgo.Record]error) (again []*kgo.Record, err error) {
	changed := map[string]bool{} // topics whose limit changed; smaller batches may now succeed
	var current kit.Destinations // a topic may have got its key index a moment ago
	for _, r := range records {
		cause := rejected[r]
		if cause == nil {
			if t.options.ExactlyOnce { // the transaction was aborted
				again = append(again, r)
			}
			continue
		}
		if _, checked := changed[r.Topic]; isTooLarge(cause) && !checked {
			if changed[r.Topic], err = t.readLimit(ctx, client, r.Topic); err != nil {
				return nil, err
			}
		}
		if errors.Is(cause, kerr.InvalidRecord) {
			if indexed, err := current.Indexed(ctx, client, r.Topic); err != nil {
				return nil, &kafkaError{err}
			} else if indexed && kit.RemoveConditions(r) {
				again = append(again, r)
				continue
			} else if indexed {
				cause = fmt.Errorf("topic %s: %w; %s", r.Topic, cause, admin.KeyIndexRules)
			}
		}
		if changed[r.Topic] {
			again = append(again, r)
		} else if !t.tolerance.tolerate(cause, r.Topic, r) {
			return nil, cause
		}
	}
	return again, nil
}

// producerClass is the Java class that Kafka Connect names for a record that the brokers have rejected.
const producerClass = "org.apache.kafka.clients.producer.KafkaProducer"

// produce writes records and waits for the responses. rejected contains the records that brokers rejected permanently.
// err is any other error.
func produce(ctx context.Context, client *kgo.Client, records []*kgo.Record) (rejected map[*kgo.Record]error, err error) {
	var mu sync.Mutex
	var sent sync.WaitGroup
	rejected = map[*kgo.Record]error{}
	sent.Add(len(records))
	for _, r := range records {
		client.Produce(ctx, kit.Stamp(r), func(r *kgo.Record, failure error) {
			defer sent.Done()
			if failure == nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			if isTooLarge(failure) || errors.Is(failure, kerr.InvalidRecord) || errors.Is(failure, kerr.InvalidTimestamp) {
				rejected[r] = &pipeline.Error{Stage: pipeline.Producing, Class: producerClass, Err: failure}
			} else {
				err = failure
			}
		})
	}
	_ = client.Flush(ctx) // skips the 10 ms linger; errors are reported to the callback above
	sent.Wait()
	if len(rejected) < 2 {
		return rejected, err
	}
	// If a broker rejects a record, the client fails all records that are queued for the same partition, so resend each
	// failed record individually to find out which ones the broker really rejects.
	for _, r := range records {
		if rejected[r] == nil || err != nil {
			continue
		}
		var alone map[*kgo.Record]error
		if alone, err = produce(ctx, client, []*kgo.Record{r}); len(alone) == 0 {
			delete(rejected, r)
		}
	}
	return rejected, err
}

// compression returns the codec that producer.override.compression.type selects.
func compression(config connect.Config) kgo.CompressionCodec {
	switch strings.ToLower(config["producer.override.compression.type"]) {
	case "gzip":
		return kgo.GzipCompression()
	case "snappy":
		return kgo.SnappyCompression()
	case "lz4":
		return kgo.Lz4Compression()
	case "zstd":
		return kgo.ZstdCompression()
	}
	return kgo.NoCompression()
}
