package gateway

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// consumerKey identifies a consumer. It contains the principal, so users cannot access each other's consumers.
type consumerKey struct{ principal, group, name string }

// consumer reads records on behalf of a v2 API client, and persists across requests. The client either subscribes to
// topics as a member of its group, or assigns partitions manually.
//
// Only one request uses a consumer at a time: the one that holds the token from the turn channel.
type consumer struct {
	gateway *Gateway
	key     consumerKey
	client  Client // the consumer's creator; its permissions apply
	options consumerOptions

	turn    chan struct{}
	closed  bool
	used    time.Time        // when the last request ended
	idle    *time.Timer      // runs the expire method while no request uses the consumer
	reader  *follow.Follower // nil while the client has neither a subscription nor assigned partitions
	member  bool             // whether the consumer joined its group by subscribing to topics
	topics  []string         // the subscribed topics; nil if the subscription is a pattern
	decoder browse.Decoder
	memory  decompressor
	saved   time.Time // when offsets were last committed automatically
	at      *positions
	offered *ticket // of the last poll, if its records may still be on offer
	// groupsEnd is when the latest token with the creator's groups expires. It is zero if the creator has no groups.
	groupsEnd time.Time
}

// consumerOptions are the settings that a client chooses.
type consumerOptions struct {
	format        string // one of formats
	reset         string // where to start without a committed offset: earliest, latest or none
	onGap         follow.Policy
	autoCommit    bool
	committed     bool   // records of open and aborted transactions are left out
	schemaContext string // of the schema ids; empty if the registry chooses it
	minBytes      int
	wait          time.Duration // how long to wait for records
}

const (
	// consumerTimeout is how long a consumer may go without a request before it is closed.
	consumerTimeout = 5 * time.Minute
	// checkInterval is how often expire checks an unused consumer.
	checkInterval = 15 * time.Second
	// maxConsumers limits the number of consumers per node, and maxClientConsumers the number per user.
	maxConsumers       = 1000
	maxClientConsumers = 100
	// maxNames limits the combined length of the group and consumer names, in bytes.
	maxNames = 1000
	// commitInterval is the time between automatic commits.
	commitInterval = 5 * time.Second
	// leaveTimeout limits how long a closing consumer waits for its group.
	leaveTimeout = 5 * time.Second
)

// lock waits until no other request uses the consumer.
func (s *consumer) lock(ctx context.Context) error {
	select {
	case <-s.turn:
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.closed {
		s.turn <- struct{}{}
		return errNoConsumer
	}
	s.idle.Stop()
	return nil
}

func (s *consumer) unlock() {
	if !s.closed {
		s.idle.Reset(s.nextCheck())
	}
	s.turn <- struct{}{}
}

// nextCheck returns how long expire can wait.
func (s *consumer) nextCheck() time.Duration {
	if s.client.Groups == "" {
		return checkInterval
	}
	return min(checkInterval, time.Until(s.groupsEnd))
}

// confirmGroups lets the consumer last as long as a request's token. If that token has other groups than the consumer
// acts with, it closes the consumer and returns false. The caller holds the lock.
func (s *consumer) confirmGroups(request Session) bool {
	if request.Groups != s.client.Groups {
		s.close()
		return false
	}
	if request.GroupsEnd.After(s.groupsEnd) {
		s.groupsEnd = request.GroupsEnd
	}
	return true
}

// expire closes the consumer if no request has used it for too long, or if another node now hosts the consumers of its
// group. The client can no longer reach such a consumer, but the consumer would hold on to partitions that other group
// members could read. It also closes a consumer whose groups no longer count.
func (s *consumer) expire() {
	if s.lock(context.Background()) == nil {
		groupsExpired := s.client.Groups != "" && !time.Now().Before(s.groupsEnd)
		if groupsExpired || time.Since(s.used) >= consumerTimeout || s.gateway.Elsewhere(s.key.group, Session{}) != nil {
			s.close()
		}
		s.unlock()
	}
}

// close removes the consumer. The caller holds the lock.
func (s *consumer) close() {
	s.offered.close(false)
	s.stop()
	s.closed = true
	s.gateway.mu.Lock()
	delete(s.gateway.consumers, s.key)
	s.gateway.mu.Unlock()
}

// closeConsumers closes consumers when the node shuts down. It skips any that a request is still using after
// leaveTimeout.
func closeConsumers(all []*consumer) {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	var closing sync.WaitGroup
	for _, s := range all {
		closing.Go(func() {
			if s.lock(ctx) == nil {
				s.close()
				s.unlock()
			}
		})
	}
	closing.Wait()
}

// start begins reading records with a new Kafka client. The consumer must not already have a Kafka client.
func (s *consumer) start(o follow.Options, cursors ...follow.Cursor) error {
	if err := s.gateway.enter(s.client); err != nil {
		return err
	}
	o.Dial = s.gateway.Connect(s.client)
	o.Client = append(o.Client, kgo.FetchMaxBytes(maxFetch), kgo.FetchMaxPartitionBytes(maxFetch), kgo.WithDecompressor(&s.memory),
		kgo.Rack(s.gateway.Rack))
	if s.options.committed {
		o.Client = append(o.Client, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	reader, err := follow.Open(o, cursors...)
	if err != nil {
		s.gateway.leave(s.client)
		return err
	}
	s.reader, s.member, s.saved = reader, o.Group != "", time.Now()
	return nil
}

// stop leaves the group. If auto-commit is enabled, it commits one last time.
func (s *consumer) stop() {
	if s.reader == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if s.options.autoCommit {
		_ = s.commit(ctx, s.at.uncommitted()) // if this fails, some records are redelivered
	}
	_ = s.reader.Client().LeaveGroupContext(ctx)
	go s.reader.Client().Close() // can outlast leaveTimeout
	s.gateway.leave(s.client)
	s.reader, s.member, s.topics, s.at = nil, false, nil, newPositions()
}

// subscribe makes the consumer a member of its group.
func (s *consumer) subscribe(topics []string, pattern bool) error {
	s.stop()
	at := s.at // the old Kafka client may keep using these positions after s.at is replaced
	assigned := func(ctx context.Context, kafka *kgo.Client, offsets follow.Offsets) error {
		return at.begin(ctx, admin.New(kafka, timeout), offsets, s.options.reset)
	}
	options := []kgo.Opt{kgo.ConsumeTopics(topics...),
		kgo.OnPartitionsRevoked(func(ctx context.Context, kafka *kgo.Client, revoked map[string][]int32) {
			if s.options.autoCommit {
				_ = commitAsMember(ctx, kafka, at.uncommitted())
			}
			at.forget(revoked)
		}),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, lost map[string][]int32) { at.lose(lost) })}
	if pattern {
		options = append(options, kgo.ConsumeRegex())
	}
	err := s.start(follow.Options{Client: options, Group: s.key.group, Latest: s.options.reset == "latest", Assigned: assigned})
	if err == nil && !pattern {
		s.topics = topics
	}
	return err
}

// assign makes the consumer read partitions without being a member of its group.
func (s *consumer) assign(ctx context.Context, brokers *admin.Client, partitions []admin.TopicPartition) error {
	s.stop()
	committed, err := brokers.Groups.Committed(ctx, s.key.group)
	if err != nil {
		return err
	}
	offsets := map[string]map[int32]kgo.Offset{}
	for _, p := range partitions {
		if offsets[p.Topic] == nil {
			offsets[p.Topic] = map[int32]kgo.Offset{}
		}
		offsets[p.Topic][p.Partition] = kgo.NewOffset().AtStart()
		if n, ok := committed[p]; ok {
			offsets[p.Topic][p.Partition] = kgo.NewOffset().At(n)
		}
	}
	if err = s.at.begin(ctx, brokers, offsets, s.options.reset); err == nil {
		err = s.startAt(ctx, brokers, offsets)
	}
	if err != nil {
		s.at = newPositions()
	}
	return err
}

// startAt begins reading at exact offsets, outside the group.
func (s *consumer) startAt(ctx context.Context, brokers *admin.Client, offsets follow.Offsets) error {
	topics, err := brokers.FreshTopics(ctx, slices.Collect(maps.Keys(offsets))...)
	if err != nil {
		return err
	}
	var cursors []follow.Cursor
	for _, t := range topics {
		c := browse.NewCursor(t, nil, true)
		c.Latest = s.options.reset == "latest"
		for partition, offset := range offsets[t.Name] {
			c.Next[partition] = offset.EpochOffset().Offset
		}
		cursors = append(cursors, c)
	}
	return s.start(follow.Options{}, cursors...)
}

// seek sets the offsets from which the consumer reads next.
func (s *consumer) seek(to map[admin.TopicPartition]int64) error {
	if err := s.at.set(to); err != nil {
		return err
	}
	for p, n := range to { // any order
		s.reader.Seek(p.Topic, p.Partition, n)
	}
	return nil
}

// saveProgress commits the offsets of the records that earlier requests returned, if auto-commit is enabled.
func (s *consumer) saveProgress(ctx context.Context) {
	if s.options.autoCommit && time.Since(s.saved) >= commitInterval {
		s.saved = time.Now()
		_ = s.commit(ctx, s.at.uncommitted()) // the next attempt includes these offsets
	}
}

// commit commits offsets for the group.
func (s *consumer) commit(ctx context.Context, offsets map[admin.TopicPartition]admin.Commit) error {
	if len(offsets) == 0 {
		return nil
	}
	var err error
	if s.member {
		err = commitAsMember(ctx, s.reader.Client(), offsets)
		if errors.Is(err, kerr.UnknownTopicID) {
			err = httpapi.NewError(codeGap, "some offsets belong to a topic that was deleted: read records, and commit again")
		}
	} else {
		err = s.commitByName(ctx, offsets)
	}
	if err == nil {
		s.at.commit(offsets)
	}
	return err
}

// commitByName commits offsets from outside the group. The request has no topic ids, so it leaves out the topics that
// may have been created again, and returns an error for them.
func (s *consumer) commitByName(ctx context.Context, offsets map[admin.TopicPartition]admin.Commit) error {
	verdicts := map[string]error{}
	verified := map[admin.TopicPartition]admin.Commit{}
	for p, one := range offsets { // any order
		if _, asked := verdicts[p.Topic]; !asked {
			verdicts[p.Topic] = s.reader.Verify(ctx, p.Topic)
		}
		if verdicts[p.Topic] == nil {
			verified[p] = one
		}
	}
	if len(verified) > 0 {
		if err := admin.New(s.reader.Client(), timeout).Groups.Commit(ctx, s.key.group, verified); err != nil {
			return err
		}
	}
	return errors.Join(slices.Collect(maps.Values(verdicts))...)
}

// commitAsMember commits offsets for the group that a Kafka client belongs to.
func commitAsMember(ctx context.Context, kafka *kgo.Client, offsets map[admin.TopicPartition]admin.Commit) (err error) {
	uncommitted := map[string]map[int32]kgo.EpochOffset{}
	for p, one := range offsets { // any order
		if uncommitted[p.Topic] == nil {
			uncommitted[p.Topic] = map[int32]kgo.EpochOffset{}
		}
		uncommitted[p.Topic][p.Partition] = kgo.EpochOffset{Epoch: -1, Offset: one.Offset}
	}
	ctx = kgo.PreCommitFnContext(ctx, func(r *kmsg.OffsetCommitRequest) error {
		for i := range r.Topics {
			for j := range r.Topics[i].Partitions {
				p := &r.Topics[i].Partitions[j]
				p.Metadata = offsets[admin.TopicPartition{Topic: r.Topics[i].Topic, Partition: p.Partition}].Metadata
			}
		}
		return nil
	})
	kafka.CommitOffsetsSync(ctx, uncommitted, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, r *kmsg.OffsetCommitResponse, failed error) {
		if err = failed; err != nil {
			return // there is no response
		}
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				err = errors.Join(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	})
	return err
}
