package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// offsetNotes implements host.Notes with the metadata of the group's offsets: "LABEL OFFSET TOPIC-ID NOTE". Most tools that change
// an offset drop its metadata. The offset and the id reveal those that keep it, such as a mirror. LABEL is pastMarkers, and then
// the copyLabel of a host.KeyedSink.
type offsetNotes struct {
	run   *sinkRun
	batch []*kgo.Record // of the current Put

	mu    sync.Mutex // guards notes; no other lock is taken under it
	notes map[connect.Partition]offsetNote
}

type offsetNote struct{ topicID, text string }

// load takes the notes of newly assigned partitions.
func (n *offsetNotes) load(_ context.Context, _ *kgo.Client, response *kmsg.OffsetFetchResponse) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, topic := range response.Topics {
		for _, committed := range topic.Partitions {
			p := connect.Partition{Topic: topic.Topic, Number: committed.Partition}
			delete(n.notes, p)
			if committed.Metadata == nil {
				continue
			}
			label, rest, _ := strings.Cut(*committed.Metadata, " ")
			if rest, isValid := strings.CutPrefix(rest, notePrefix(committed.Offset)); isValid && strings.HasPrefix(label, pastMarkers) {
				id, text, _ := strings.Cut(rest, " ")
				n.notes[p] = offsetNote{id, text}
			}
		}
	}
	return nil
}

func notePrefix(offset int64) string { return fmt.Sprintf("%d ", offset) }

// label sets the metadata of a commit, whose caller holds sinkRun.putting.
func (n *offsetNotes) label(request *kmsg.OffsetCommitRequest) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, topic := range request.Topics {
		for i, committed := range topic.Partitions {
			p := connect.Partition{Topic: topic.Topic, Number: committed.Partition}
			metadata := pastMarkers + n.run.copies.label(p)
			if note := n.notes[p]; note.text != "" {
				metadata += " " + notePrefix(committed.Offset) + note.topicID + " " + note.text
			}
			topic.Partitions[i].Metadata = &metadata
		}
	}
	return nil
}

func (n *offsetNotes) Origin(index int) host.Origin {
	r := n.batch[index]
	return host.Origin{Partition: connect.Partition{Topic: r.Topic, Number: r.Partition}, Offset: r.Offset, Timestamp: r.Timestamp}
}

func (n *offsetNotes) TopicID(topic string) string {
	return kafka.TopicID(n.run.reader.ID(topic)).String()
}

func (n *offsetNotes) Get(p connect.Partition) string {
	id := n.TopicID(p.Topic)
	n.mu.Lock()
	defer n.mu.Unlock()
	if note := n.notes[p]; note.topicID == id {
		return note.text
	}
	return ""
}

func (n *offsetNotes) Set(p connect.Partition, text string) {
	id := n.TopicID(p.Topic)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.notes[p] = offsetNote{id, text}
}

// Commit fails with an error that restarts the task, because a member that the group has dropped cannot join it again during Put.
func (n *offsetNotes) Commit(ctx context.Context, offsets map[connect.Partition]int64) error {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	var records []*kgo.Record
	var topics []string
	for p, offset := range offsets {
		records = append(records, &kgo.Record{Topic: p.Topic, Partition: p.Number, Offset: offset - 1, LeaderEpoch: -1})
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	// The offsets of a deleted topic must not reach its successor. Its last records cannot arrive again either.
	gone, err := n.run.reader.Gone(ctx, slices.Compact(topics))
	if err == nil {
		records = slices.DeleteFunc(records, func(r *kgo.Record) bool { return slices.Contains(gone, r.Topic) })
		err = n.run.reader.Client().CommitRecords(kgo.PreCommitFnContext(ctx, n.label), records...)
	}
	if err != nil {
		return &kafkaError{fmt.Errorf("commit offsets: %v", err)} // %w would make the sink retry after a network error
	}
	return nil
}
