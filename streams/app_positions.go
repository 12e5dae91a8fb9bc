package streams

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// The tasks repeat their commits in a topic. Package deploy explains why.

// changelogEnd follows the end of one of a task's changelogs.
type changelogEnd struct {
	topic   string
	written atomic.Int64 // the offset after the last record that the brokers have
	from    int64        // that offset at the last flush
	records int64        // logged since then

	// See app_foreign_rows.go. The producer adds to foreign, so others use it only after a flush.
	isGuarded bool
	foreign   []offsetRange

	// See app_trim.go.
	trimmed                *trimmedLog // nil for a changelog that the brokers compact
	allRecords, allForeign int64       // the logged records and the foreign ranges since the task has started
}

// changelogEnds is a slice, because it is searched for each record, and a task has few changelogs.
type changelogEnds []*changelogEnd

func newChangelogEnds(offsets map[string]int64, trimmed map[string]*trimmedLog) (ends changelogEnds) {
	for _, topic := range slices.Sorted(maps.Keys(offsets)) {
		end := &changelogEnd{topic: topic, from: offsets[topic], trimmed: trimmed[topic]}
		end.written.Store(end.from)
		ends = append(ends, end)
	}
	return ends
}

func (ends changelogEnds) noteLogged(topic string) {
	for _, end := range ends {
		if end.topic == topic {
			end.records++
			end.allRecords++
		}
	}
}

func (ends changelogEnds) noteWritten(r *kgo.Record) {
	for _, end := range ends {
		if end.topic != r.Topic {
			continue
		}
		end.trimmed.note(r)
		if r.Offset >= 0 { // the answer to a retry may have no offset
			end.noteOffset(r.Offset)
			end.written.Store(r.Offset + 1)
		}
	}
}

// noteFlushed is called when the brokers have all changelog records.
func (ends changelogEnds) noteFlushed() {
	for _, end := range ends {
		end.from, end.records = end.written.Load(), 0
	}
}

// keepPositions writes the positions of the tasks that have moved.
func (s *session) keepPositions(tasks []*runningTask) {
	if !s.keeper.Works() {
		return
	}
	for _, t := range tasks {
		if due := t.out.dirty || !t.out.positionsKept || t.hasUncommittedInput(); !due {
			continue
		}
		p := t.positions(s.layout.Load())
		if len(p.Inputs) == 0 {
			continue
		}
		t.out.positionsKept = true
		done := func(*kgo.Record, error) {} // a missing record is noticed when it is needed
		if !s.config.AtLeastOnce {
			t.out.dirty, done = true, t.out.onLogged
		}
		s.keeper.Write(t.out.client, p, done)
	}
}

func (t *runningTask) positions(layout *topicLayout) manifest.Positions {
	p := manifest.Positions{Partition: t.id.Partition}
	for _, q := range t.queues {
		if offset, metadata, _ := t.progress(q); offset >= 0 {
			p.Inputs = append(p.Inputs, manifest.Position{Topic: q.Topic, TopicID: deploy.ShortID(layout.ids[q.Topic]), Offset: offset,
				Metadata: metadata, Feeds: layout.storesByInput[q.Topic]})
		}
	}
	slices.SortFunc(p.Inputs, func(x, y manifest.Position) int { return strings.Compare(x.Topic, y.Topic) })
	for _, end := range t.out.ends {
		if layout.changelogs[end.topic] > 0 {
			p.Changelogs = append(p.Changelogs, manifest.Extent{Topic: end.topic, TopicID: deploy.ShortID(layout.ids[end.topic]),
				From: end.from, Records: end.records})
		}
	}
	return p
}
