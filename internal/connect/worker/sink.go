package worker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/worker/pipeline"
	"github.com/gregorhq/gregor/internal/connect/worker/tablesink"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	// sinkBatch is the maximum number of records in one call to Put. It is the default batch.size of the JDBC sink.
	sinkBatch = 3000
	// minRetryPause and maxRetryPause bound the exponential backoff between retries of Put.
	minRetryPause, maxRetryPause = 100 * time.Millisecond, 10 * time.Second
	// patternInterval is how often a sink with topics.regex lists the topics. Nothing else reveals a new one.
	patternInterval = 5 * time.Second
	// minMetadataAge and maxMetadataAge bound metadataAgeOption. The client refuses more than an hour.
	minMetadataAge, maxMetadataAge = 100 * time.Millisecond, time.Hour
	metadataAgeOption              = "consumer.override.metadata.max.age.ms"
)

// sinkRun is the state of a running sink task.
type sinkRun struct {
	*task
	config    connect.Config
	sink      connect.Sink
	reader    *follow.Follower
	positions sinkPositions
	notes     offsetNotes
	copies    *keyedCopies

	writing context.Context // outlasts the task's context, so that a stop lets the running call finish
	pace    pace
	letters []*kgo.Record // the dead letters of the current batch that have yet to be stored

	putting sync.Mutex // guards backlog, and keeps a rebalance out of a call of Put; taken before mu
	backlog backlog

	mu   sync.Mutex                       // guards the fields below, which rebalance callbacks also use
	last map[string]map[int32]*kgo.Record // each partition's last delivered record, until it is committed
	// flushError is set when Flush has failed. The sink may then have lost records, so the task must not commit again.
	flushError error
	unread     map[connect.Partition]offsetRange // what the brokers have announced, and the sink has not received
	gone       map[string]bool                   // deleted topics whose unread records have not been reported yet
}

// sink copies records from Kafka to an external system.
func (t *task) sink(ctx context.Context, config connect.Config, plugin *connect.Plugin) error {
	s := &sinkRun{task: t, config: config, last: map[string]map[int32]*kgo.Record{}}
	s.positions, s.copies = &groupPositions{run: s}, newKeyedCopies(s)
	s.notes.run, s.notes.notes = s, map[connect.Partition]offsetNote{}
	h := host.Of(ctx)
	h.Notes = &s.notes
	h.Routes, h.FollowsHole, h.RecordsAt = s.routes, s.followsHole, s.recordsAt
	h.Databases = func(topic string) ([]string, error) { return t.askNames(askDatabases, topic) }
	ctx = host.With(ctx, h)
	writing, done := outlast(ctx)
	defer done()
	sink, err := plugin.Sink(ctx, config)
	if err != nil {
		return err
	}
	s.sink = sink
	defer func() {
		if err := s.sink.Close(); err != nil {
			t.logger.Warn("cannot close the sink", "error", err)
		}
	}()
	s.writing, s.pace = writing, paceFor(sink)
	if _, keeps := sink.(connect.Keeper); keeps {
		s.writing = ctx
	}
	s.unread = map[connect.Partition]offsetRange{}
	s.gone = map[string]bool{}
	if writer, ok := sink.(host.TableSink); ok {
		tables := tablesink.New(ctx, s.tableTask(), writer)
		s.sink, s.positions = tables, tables
	} else {
		s.copies.sink, _ = sink.(host.KeyedSink)
	}
	group, instance := "connect-"+t.id.Connector, strconv.Itoa(t.id.Task)
	if err := s.join(group, instance); err != nil {
		return err
	}
	if a, ok := sink.(archive); ok {
		a.UseTopicIDs(func(topic string) [16]byte { return s.reader.ID(topic) }, s.wasRestored)
	}
	if err = checkLetterTopic(ctx, s.reader.Client(), config); err == nil {
		t.running()
		err = host.Guard(func() error { return s.copy(ctx) }) // the task must leave its group even after a panic
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), brokerTimeout)
	defer cancel()
	err = s.positions.End(last, err)
	s.putting.Lock()
	err = cmp.Or(s.reportUnread(), err)
	s.putting.Unlock()
	member, _ := s.reader.Client().GroupMetadata()
	s.reader.Client().CloseAllowingRebalance()
	t.leave(last, group, instance, member)
	return err
}

// join opens the task's reader.
func (s *sinkRun) join(group, instance string) (err error) {
	t, config := s.task, s.config
	topics := kgo.ConsumeTopics(config.List("topics")...)
	if pattern := config["topics.regex"]; pattern != "" {
		topics = kgo.ConsumeTopics("^(?:" + pattern + ")$")
	}
	// The task is a static group member, so that after a crash, the restarted task immediately takes the place of its
	// predecessor in the group. Otherwise, nothing would read the partitions until the predecessor's session timed out.
	options := []kgo.Opt{
		kgo.InstanceID(instance), topics, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.RecordPartitioner(newPartitioner()),
		kgo.Rack(t.options.Rack),
		kgo.OnOffsetsFetched(s.notes.load),
		kgo.ProducerBatchMaxBytes(kit.LargestBatch), // see storeLetters
		kgo.OnPartitionsRevoked(func(ctx context.Context, _ *kgo.Client, revoked map[string][]int32) {
			s.putting.Lock()
			defer s.putting.Unlock()
			s.positions.Revoke(ctx, revoked)
			s.forget(revoked)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, lost map[string][]int32) {
			s.putting.Lock()
			defer s.putting.Unlock()
			s.positions.Unassign(lost)
			s.forget(lost)
		}),
	}
	if config["topics.regex"] != "" {
		options = append(options, kgo.ConsumeRegex())
	}
	options = append(options, metadataOptions(config)...)
	reading := follow.Options{Dial: t.options.Client, Client: options, Group: group}
	s.putting.Lock() // the callbacks use the reader
	defer s.putting.Unlock()
	s.reader, err = s.positions.Join(reading)
	return err
}

// routes implements host.Host.Routes.
func (s *sinkRun) routes() map[string]string {
	routes := map[string]string{}
	for _, topic := range s.reader.Client().GetConsumeTopics() {
		probe := &connect.Record{Topic: topic, Origin: topic, Partition: new(int32), Offset: new(int64)}
		if routed, err := s.pipeline.Route(probe); err == nil && routed != nil {
			routes[topic] = routed.Topic
		}
	}
	return routes
}

// followsHole implements host.Host.FollowsHole.
func (s *sinkRun) followsHole(topic string, partition int32, offset int64) bool {
	return s.positions.FollowsHole(topic, partition, offset)
}

// metadataOptions returns the client options that say how often a sink refreshes its metadata.
func metadataOptions(config connect.Config) []kgo.Opt {
	age := patternInterval
	if ms, err := strconv.ParseInt(strings.TrimSpace(config[metadataAgeOption]), 10, 64); err == nil && ms >= 0 {
		age = max(time.Duration(min(ms, maxMetadataAge.Milliseconds()))*time.Millisecond, minMetadataAge)
	} else if config["topics.regex"] == "" {
		return nil
	}
	return []kgo.Opt{kgo.MetadataMaxAge(age), kgo.MetadataMinAge(minMetadataAge)}
}

// leave makes the task leave its consumer group. This has to be done explicitly, because a client with an instance ID
// does not leave the group when it closes.
func (t *task) leave(ctx context.Context, group, instance, member string) {
	if member == "" {
		// The task never joined. A request with only the instance ID could evict another worker's copy of this task.
		return
	}
	leave := kmsg.NewPtrLeaveGroupRequest()
	leave.Group, leave.Members = group, []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: &instance}}
	client, err := t.options.Client()
	if err == nil {
		defer client.Close()
		_, err = leave.RequestWith(ctx, client)
	}
	if err != nil {
		t.logger.Warn("cannot leave the consumer group, so its partitions will not be reassigned until the session times out", "group", group, "error", err)
	}
}

// forget makes sure that the task does not commit offsets for partitions that another task may now own. The caller
// holds s.putting.
func (s *sinkRun) forget(partitions map[string][]int32) {
	s.backlog.drop(partitions)
	s.copies.forget(partitions)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forgetLocked(partitions)
}

func (s *sinkRun) forgetLocked(partitions map[string][]int32) {
	var forgotten []connect.Partition
	for topic, list := range partitions {
		for _, partition := range list {
			delete(s.last[topic], partition)
			if !s.gone[topic] {
				delete(s.unread, connect.Partition{Topic: topic, Number: partition})
			}
			forgotten = append(forgotten, connect.Partition{Topic: topic, Number: partition})
		}
	}
	if k, ok := s.sink.(connect.Keeper); ok {
		s.flushError = cmp.Or(s.flushError, host.Guard(func() error {
			k.Forget(forgotten)
			return nil
		}))
	}
}

// copy writes records to the sink until the context is canceled.
func (s *sinkRun) copy(ctx context.Context) error {
	stop := s.positions.Begin()
	defer stop()
	for ctx.Err() == nil {
		events, fetches, isDrained := s.poll(ctx)
		if err := s.step(ctx, events, fetches, isDrained); err != nil {
			return err
		}
		s.reader.Client().AllowRebalance()
	}
	return nil
}

// poll waits only if the backlog is empty. isDrained is true if the client has no more records.
func (s *sinkRun) poll(ctx context.Context) (events []follow.Event, fetches kgo.Fetches, isDrained bool) {
	s.putting.Lock()
	room, deadline := s.backlog.room(&s.pace), s.positions.Due()
	if s.backlog.records > 0 {
		deadline = time.Now().Add(time.Millisecond)
	}
	s.putting.Unlock()
	wait, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	events, fetches = s.reader.Poll(wait, room)
	return events, fetches, room == 0 || fetches.NumRecords() < room
}

// step takes the results of a poll, and writes one batch.
func (s *sinkRun) step(ctx context.Context, events []follow.Event, fetches kgo.Fetches, isDrained bool) error {
	s.putting.Lock()
	defer s.putting.Unlock()
	for _, e := range events {
		for (e.EndsTopic() || e.Moves()) && s.backlog.has(e.Topic) { // these records precede the event, and may exist nowhere else
			if err := s.writeNext(ctx); err != nil || ctx.Err() != nil {
				return err
			}
		}
	}
	if err := s.handle(ctx, events); err != nil {
		return err
	}
	for _, e := range fetches.Errors() {
		if errors.Is(e.Err, kerr.FencedInstanceID) { // another worker has started this task
			return &kafkaError{e.Err}
		}
		if !errors.Is(e.Err, context.DeadlineExceeded) && !errors.Is(e.Err, context.Canceled) {
			s.logger.Warn("cannot read records", "topic", e.Topic, "partition", e.Partition, "error", e.Err)
		}
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) > 0 {
			s.backlog.add(p)
		}
	})
	if err := s.writeNext(ctx); err != nil {
		return err
	}
	if isDrained && !s.holdsGoneTopic() {
		return s.reportUnread()
	}
	return nil
}

// writeNext writes a batch from the backlog, and commits if that is due. The caller holds s.putting.
func (s *sinkRun) writeNext(ctx context.Context) error {
	if s.backlog.records > 0 && ctx.Err() == nil {
		if err := s.put(ctx); err != nil {
			return err
		}
	}
	return s.positions.Tend(ctx)
}

// put converts the next batch and passes it to the sink. The batch counts as accepted once its dead letters are stored too.
func (s *sinkRun) put(ctx context.Context) (err error) {
	parts, isFull := s.backlog.take(&s.pace)
	if parts, err = s.positions.Admit(parts); err != nil || len(parts) == 0 {
		return err
	}
	var records []*kgo.Record
	for _, p := range parts {
		records = append(records, p.Records...)
	}
	data := slices.DeleteFunc(slices.Clone(records), func(r *kgo.Record) bool { return r.Attrs.IsControl() })
	if len(data) > 0 {
		s.activity.read(len(data))
	}
	accepted := false
	defer func() { s.positions.Settle(parts, accepted) }() // also after a panic
	started, retries := time.Now(), s.activity.Retries.Load()
	batch, originals, err := s.convert(s.writing, data)
	if err != nil {
		return err
	}
	if batch, originals, err = s.screen(parts, batch, originals); err != nil {
		return err
	}
	if err := s.storeLetters(s.writing); err != nil {
		return err
	}
	if accepted, err = s.deliver(ctx, batch, originals); !accepted {
		return err
	}
	s.noteUnread(parts)
	if s.activity.Retries.Load() == retries {
		s.pace.observe(len(records), time.Since(started), isFull)
	}
	return nil
}

// convert returns the batch for the sink, and the original of each record in it. It leaves out records that a
// transformation has dropped, and invalid records that the task may skip.
func (s *sinkRun) convert(ctx context.Context, records []*kgo.Record) (batch []*connect.Record, originals []*kgo.Record, err error) {
	batch, originals = make([]*connect.Record, 0, len(records)), make([]*kgo.Record, 0, len(records))
	for _, r := range records {
		if s.positions.BadRecord(r.Topic) != nil {
			continue
		}
		if !s.topics[r.Topic] {
			if err := s.track(r.Topic); err != nil {
				return nil, nil, err
			}
			s.topics[r.Topic] = true
		}
		if s.pipeline.LacksKeyTypes(r) {
			if err := s.recallKeyTypes(ctx, r); err != nil {
				return nil, nil, err
			}
		}
		c, err := s.pipeline.FromKafka(r)
		if err != nil {
			if err := s.reject(ctx, r, err); err != nil {
				return nil, nil, err
			}
		}
		if c != nil {
			batch, originals = append(batch, c), append(originals, r)
		}
	}
	return batch, originals, nil
}

// screen leaves out the records of the topics whose copies must stop.
func (s *sinkRun) screen(fetched []kgo.FetchTopicPartition, batch []*connect.Record, originals []*kgo.Record) (
	[]*connect.Record, []*kgo.Record, error,
) {
	hasStopped, err := s.positions.Screen(s.writing, fetched, batch)
	if err != nil || hasStopped == nil {
		return batch, originals, err
	}
	batch = slices.DeleteFunc(batch, func(r *connect.Record) bool { return hasStopped(r.Origin) })
	return batch, slices.DeleteFunc(originals, func(r *kgo.Record) bool { return hasStopped(r.Topic) }), nil
}

// deliver calls Put until the sink accepts the batch. If the context is canceled first, it returns false and no error.
func (s *sinkRun) deliver(ctx context.Context, batch []*connect.Record, originals []*kgo.Record) (accepted bool, err error) {
	s.notes.batch = originals
	defer func() { s.notes.batch = nil }()
	var rejected connect.Rejected
	pauses := backoff.New(minRetryPause, maxRetryPause)
	for hasRetried := false; len(batch) > 0; hasRetried = true {
		started := time.Now()
		err := s.sink.Put(s.writing, batch)
		s.activity.Transfers.since(started)
		var retry *connect.RetryError
		switch {
		case err != nil && ctx.Err() != nil && !errors.As(err, &rejected), err != nil && s.writing.Err() != nil:
			return false, nil
		case errors.As(err, &retry):
			pause := pauses.Next()
			s.activity.Retries.Add(1)
			s.logger.Warn("retrying the sink's batch", "pause", pause, "error", err)
			s.trouble.retrying(err)
			select {
			case <-ctx.Done():
				return false, nil
			case <-time.After(pause):
			}
			continue
		case errors.As(err, &rejected):
			for _, i := range slices.Sorted(maps.Keys(rejected)) {
				cause := &pipeline.Error{Stage: pipeline.Putting, Class: s.config["connector.class"], Err: rejected[i]}
				if err := s.reject(s.writing, originals[i], cause); err != nil {
					return false, err
				}
			}
			if err := s.storeLetters(s.writing); err != nil {
				return false, err
			}
		case err != nil:
			return false, err
		}
		if hasRetried {
			s.trouble.recovered()
		}
		break
	}
	written := len(batch) - len(rejected) - s.positions.CountAfterBadRecords(originals)
	s.activity.wrote(written)
	return true, nil
}

// flush makes the sink write what is due, and returns the first offsets that it still holds. The caller holds s.mu.
func (s *sinkRun) flush(ctx context.Context) (kept map[connect.Partition]int64, err error) {
	if f, ok := s.sink.(connect.Flusher); ok && s.flushError == nil {
		s.flushError = host.Guard(func() error { return f.Flush(ctx) }) // the client calls commit too, on a goroutine of its own
	}
	if k, ok := s.sink.(connect.Keeper); ok && s.flushError == nil {
		s.flushError = host.Guard(func() (err error) {
			kept, err = k.Kept(ctx)
			return err
		})
	}
	return kept, s.flushError
}

// commitAt makes the next commit include a partition whose position has not moved.
func (s *sinkRun) commitAt(id connect.Partition, next int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last[id.Topic] == nil {
		s.last[id.Topic] = map[int32]*kgo.Record{}
	}
	if s.last[id.Topic][id.Number] == nil {
		s.last[id.Topic][id.Number] = &kgo.Record{Topic: id.Topic, Partition: id.Number, Offset: next - 1, LeaderEpoch: -1}
	}
}

// commit commits the offsets of all records that the sink has written. It stops short of the first record that the sink
// is still holding (see connect.Keeper).
func (s *sinkRun) commit(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var records []*kgo.Record
	for _, partitions := range s.last {
		for _, r := range partitions {
			records = append(records, r)
		}
	}
	if len(records) == 0 {
		return nil
	}
	kept, err := s.flush(ctx)
	if err != nil {
		return err
	}
	if err := s.verifyTopics(ctx); err != nil {
		return err
	}
	records = slices.DeleteFunc(records, func(r *kgo.Record) bool { return len(s.last[r.Topic]) == 0 })
	if len(records) == 0 {
		return nil
	}
	for i, r := range records {
		if first, ok := kept[connect.Partition{Topic: r.Topic, Number: r.Partition}]; ok { // the next task starts here
			records[i] = &kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: first - 1, LeaderEpoch: r.LeaderEpoch}
		}
	}
	started := time.Now()
	if err := s.reader.Client().CommitRecords(kgo.PreCommitFnContext(ctx, s.notes.label), records...); err != nil {
		return err
	}
	s.activity.committed(started)
	for topic, partitions := range s.last {
		for partition := range partitions {
			if _, ok := kept[connect.Partition{Topic: topic, Number: partition}]; !ok {
				delete(partitions, partition)
			}
		}
	}
	return nil
}
