package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
)

// A sink's topic can lose records before the sink has them. If the log's start passes the task's position, the committed
// offset stays behind as evidence, so the task fails at every start until the user accepts the loss. If the topic is
// deleted, the brokers delete its offsets too. The only evidence is then the end of the log that the last fetch showed,
// so the task fails once, or warns if it has other tables to write. In both cases, the sink first writes the records
// that it holds, which exist nowhere else.

var lossOption = connect.Option{
	Name: "data.loss.policy", Default: "fail", Allowed: []string{"fail", "continue"},
	Importance: "LOW", Group: errorGroup, DisplayName: "Data loss policy",
	Doc: "What a task does if records were deleted before it read them. " +
		"With \"continue\", it logs them, counts them as skipped, and reads on.",
}

// archive is a connect.Keeper that stores records under their offsets, which a recreated topic uses again.
type archive interface {
	// UseTopicIDs is called before the first Put. During Put, lookup returns the id of the records' topic.
	// restored reports whether a topic has come back from the trash with another id. Its error is a *connect.RetryError.
	UseTopicIDs(lookup func(topic string) [16]byte, restored func(ctx context.Context, topic string, before, now [16]byte) (bool, error))
	// Release makes the next call of Kept write all records of a topic.
	Release(topic string)
}

func (s *sinkRun) wasRestored(ctx context.Context, topic string, before, now [16]byte) (bool, error) {
	brokers := admin.New(s.reader.Client(), brokerTimeout)
	lineage, err := brokers.Trash.Lineage(ctx, topic, kafka.TopicID(before).String(), kafka.TopicID(now).String())
	if err != nil {
		return false, &connect.RetryError{Err: err}
	}
	return lineage.Identity == admin.TopicRestored, nil // an interruption does not change the record at an offset
}

// offsetRange is the offsets [from, to) of a partition.
type offsetRange struct{ from, to int64 }

// pastMarkers begins the metadata of the offsets that a task commits. Earlier releases, which lack it, committed the offset
// of the transaction marker that follows the last record.
const pastMarkers = "gregor:past-markers"

// handle acts on what has happened to the task's topics. After an error, the records of the same poll must not be used.
func (s *sinkRun) handle(ctx context.Context, events []follow.Event) error {
	events, ending := s.positions.Notice(events)
	s.mu.Lock()
	defer s.mu.Unlock()
	var failures []error
	for _, e := range events {
		switch {
		case e.EndsTopic():
			s.logger.Info("a topic of the sink is gone", "reason", e)
			failures = append(failures, s.endTopic(ctx, e.Topic))
		case e.Moves():
			failures = append(failures, s.move(ctx, e))
		case e.IsGap():
			s.logger.Warn("cannot read records", "topic", e.Topic, "partition", e.Partition, "error", e)
		}
		if e.Kind == follow.Recreated {
			// A static member that only reconnects keeps its assignment, but the new topic can have other partitions.
			ending = &kafkaError{e}
		}
	}
	if err := errors.Join(failures...); err != nil {
		return err
	}
	return ending
}

// move handles a position that is outside its log. The caller holds s.mu.
func (s *sinkRun) move(ctx context.Context, e follow.Event) error {
	if _, err := s.release(ctx, e.Topic); err != nil {
		return err
	}
	marker, err := s.mayBeMarker(ctx, e)
	switch {
	case err != nil:
		return &kafkaError{err}
	case marker:
		s.logger.Info("passing a deleted offset that may have been a transaction marker", "reason", e)
	case e.Kind == follow.CutBack:
		s.logger.Warn("the sink may have written records that its topic has lost", "reason", e)
		s.notes.Set(connect.Partition{Topic: e.Topic, Number: e.Partition}, "")
	default:
		if err := s.lose(e, "set "+lossOption.Name+"=continue"+s.copies.gapRemedy(e)); err != nil {
			return err
		}
	}
	// Commit the new position even if no record follows, so that the next task does not report the gap again.
	if s.last[e.Topic] == nil {
		s.last[e.Topic] = map[int32]*kgo.Record{}
	}
	s.last[e.Topic][e.Partition] = &kgo.Record{Topic: e.Topic, Partition: e.Partition, Offset: e.To - 1, LeaderEpoch: -1}
	s.copies.advance(e.Topic, e.Partition, e.To)
	delete(s.unread, connect.Partition{Topic: e.Topic, Number: e.Partition})
	return nil
}

// mayBeMarker reports whether a gap is only the offset that a consumer has committed without passing markers.
func (s *sinkRun) mayBeMarker(ctx context.Context, e follow.Event) (bool, error) {
	if e.Records() != 1 {
		return false, nil
	}
	offsets, err := kadm.NewClient(s.reader.Client()).FetchOffsets(ctx, "connect-"+s.id.Connector)
	if err != nil {
		return false, err
	}
	committed, found := offsets.Lookup(e.Topic, e.Partition)
	return found && committed.At == e.From && !strings.HasPrefix(committed.Metadata, pastMarkers), committed.Err
}

// lose returns the error for vanished records, or logs and counts them if the connector may continue.
func (s *sinkRun) lose(e follow.Event, remedy string) error {
	if s.config[lossOption.Name] != "continue" {
		return fmt.Errorf("%w; to continue without these records, %s", e, remedy)
	}
	s.activity.Skipped.Add(e.Records())
	s.logger.Warn("the sink has missed records", "reason", e)
	return nil
}

// release is like flush, but asks the sink to hold no records of a topic. The caller holds s.mu.
func (s *sinkRun) release(ctx context.Context, topic string) (map[connect.Partition]int64, error) {
	if a, ok := s.sink.(archive); ok {
		a.Release(topic)
	}
	return s.flush(ctx)
}

// endTopic drops the offsets of a deleted topic. What the sink does not write now is unread. The caller holds s.mu.
func (s *sinkRun) endTopic(ctx context.Context, topic string) error {
	s.gone[topic] = true
	s.copies.endTopic(topic)
	if len(s.last[topic]) == 0 {
		return nil
	}
	kept, err := s.release(ctx, topic)
	if err != nil {
		// The cause is not wrapped, because a retry would hide the loss.
		s.flushError = fmt.Errorf("topic %q was deleted, and the sink could not write its last records: %v; "+
			"to continue without them, restart the task", topic, err)
	}
	for number, last := range s.last[topic] {
		p := connect.Partition{Topic: topic, Number: number}
		if first, holds := kept[p]; holds {
			s.unread[p] = offsetRange{first, max(last.Offset+1, s.unread[p].to)}
		}
	}
	s.forgetLocked(map[string][]int32{topic: slices.Collect(maps.Keys(s.last[topic]))})
	delete(s.last, topic)
	return s.flushError
}

// verifyTopics ends the topics with uncommitted offsets that are gone. A broker that takes commits by name would store
// these offsets for the topic's successor. The caller holds s.mu.
func (s *sinkRun) verifyTopics(ctx context.Context) error {
	uncommitted := slices.DeleteFunc(slices.Collect(maps.Keys(s.last)), func(topic string) bool { return len(s.last[topic]) == 0 })
	limited, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	gone, err := s.reader.Gone(limited, uncommitted)
	for _, topic := range gone {
		if err := s.endTopic(ctx, topic); err != nil {
			return err
		}
	}
	return err
}

// holdsGoneTopic reports whether the sink will still get records of a deleted topic. The caller holds s.putting.
func (s *sinkRun) holdsGoneTopic() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Keys(s.gone)), s.backlog.has)
}

// noteUnread remembers how far the logs reach beyond the records that the sink has received.
func (s *sinkRun) noteUnread(batch []kgo.FetchTopicPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range batch {
		last := p.Records[len(p.Records)-1]
		rest := offsetRange{last.Offset + 1, p.LastStableOffset}
		onlyMarker := rest.to == rest.from+1 && last.Attrs.IsTransactional() && !last.Attrs.IsControl()
		if bad := s.positions.BadRecord(p.Topic); bad != nil && bad.Partition == p.Partition {
			rest.from, onlyMarker = bad.Offset, false
		}
		id := connect.Partition{Topic: p.Topic, Number: p.Partition}
		if rest.from < rest.to && !onlyMarker {
			s.unread[id] = rest
		} else {
			delete(s.unread, id)
		}
	}
}

// reportUnread reports the records that were deleted with their topics. The caller holds s.putting.
func (s *sinkRun) reportUnread() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.gone) == 0 {
		return nil
	}
	var failures []error
	for p, rest := range s.unread {
		if s.gone[p.Topic] {
			e := follow.Event{Kind: follow.Vanished, Topic: p.Topic, Partition: p.Number, From: rest.from, To: rest.to}
			failures = append(failures, s.lose(e, "whose topic was deleted, restart the task"))
			delete(s.unread, p)
		}
	}
	defer clear(s.gone)
	if loss := errors.Join(failures...); loss != nil {
		return s.positions.Excuse(loss, s.gone)
	}
	return nil
}
