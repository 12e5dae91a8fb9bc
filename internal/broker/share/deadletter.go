package share

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/deadletter"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A record that is rejected or reaches the delivery limit becomes a dead letter in three steps (KIP-1191): the share
// coordinator stores the record's state as "archiving", the partition produces the dead letter, and the coordinator
// stores the state as "archived". A new leader that finds a record in the archiving state repeats the second step, so a
// dead letter may be written twice.
//
// A group that names no topic has one of its own, which the cluster creates for the first letter. No operator has chosen the
// readers or the retention of that topic, so its letters only say where a record is. ACLs, masks, erasure and
// retention then need to reach only the original.
//
// The partition retries for as long as it takes, whereas Kafka gives up after five attempts. If a topic that the group has
// named fails in a way that an operator has to fix, the letters go to the group's own topic, so that the group continues.

const (
	// maxLetterFailures is how many attempts may fail with an error that an operator has to fix before the partition
	// turns to the group's own topic. It is more than one, because the same errors can occur briefly if this node's metadata is slightly out
	// of date.
	maxLetterFailures = 10
	letterRetryDelay  = 500 * time.Millisecond
	letterTimeout     = 5 * time.Second
	// maxLetterBytes limits the size of a batch of several dead letters.
	maxLetterBytes = 256 << 10
)

// ownTopicConfigs keep a letter at least as long as any topic keeps its record, up to millions of letters.
var ownTopicConfigs = []kmsg.CreateTopicsRequestTopicConfig{
	{Name: "cleanup.policy", Value: new("delete")},
	{Name: "retention.ms", Value: new("-1")},
	{Name: "retention.bytes", Value: new("1073741824")},
}

// sendLetters produces one batch of dead letters, for the first records that are in the archiving state. It skips
// records that are marked dirty. It must be called only when the share coordinator has stored the state of all other
// records in the archiving state.
func (p *partition) sendLetters() {
	if p.sendingLetters || !p.open() {
		return
	}
	var spans []span
	for _, s := range p.window.spans {
		if s.state == archiving && !s.dirty {
			spans = append(spans, s)
		}
	}
	if len(spans) > 0 {
		p.sendingLetters = true
		p.produceLetters(spans)
	}
}

// produceLetters sends one batch of dead letters.
func (p *partition) produceLetters(spans []span) {
	name, last := p.g.settings().DeadLetters, spans[len(spans)-1].last
	if name != "" && p.letterFailures >= maxLetterFailures {
		name = kafka.OwnLetterTopic(p.g.id)
	}
	done := func(err error) {
		p.g.loop.Do(func() {
			if p.checkLeader() {
				p.lettersSent(spans, last, err)
			}
		})
	}
	if name == "" { // the group no longer has a dead letter topic
		done(nil)
		return
	}
	target, err := p.letterPartition(name)
	if err != nil {
		done(err)
		return
	}
	var batch record.Batch
	copies := p.g.settings().CopyRecords && !kafka.IsOwnLetterTopic(name)
	if batch, last = p.buildLetters(spans, target.MaxBytes, copies); batch == nil {
		done(deadletter.ErrUnavailable)
		return
	}
	p.g.m.Letters.Write(wire.GroupLettersClient+p.g.id, target, batch, letterTimeout, done)
}

// letterPartition returns the partition for the dead letters.
func (p *partition) letterPartition(name string) (deadletter.Target, error) {
	m := p.g.m
	image := m.Image()
	if name == kafka.OwnLetterTopic(p.g.id) {
		target, err := m.Letters.Find(image, name, p.id.Number)
		if err == deadletter.ErrMissing {
			m.Letters.Create(name, ownTopicConfigs...)
		}
		return target, err
	}
	configs := m.Layers(image, name)
	if prefix := configs.String("errors.deadletterqueue.topic.name.prefix"); !strings.HasPrefix(name, prefix) {
		return deadletter.Target{},
			fmt.Errorf("the topic's name must start with %q (errors.deadletterqueue.topic.name.prefix)", prefix)
	}
	target, err := m.Letters.Find(image, name, p.id.Number)
	if err == deadletter.ErrMissing && configs.Bool("errors.deadletterqueue.auto.create.topics.enable") {
		m.Letters.Create(name, kmsg.CreateTopicsRequestTopicConfig{Name: "message.timestamp.type", Value: new("CreateTime")})
	}
	return target, err
}

// buildLetters returns a batch with the dead letters of the first records in the spans, and the offset of the last of
// these records. If a record has been deleted from the log, or is too large, its dead letter has no key and no value.
// The batch is nil while the first record is being read from the bucket.
func (p *partition) buildLetters(spans []span, maxBytes int, copies bool) (batch record.Batch, last int64) {
	builder, now := record.NewBuilder(record.DefaultBatchOptions()), p.g.m.Replicas.Stamp()
	overhead, full := 400+len(p.g.id)+len(p.replica.Topic), false
	for _, s := range spans {
		next := s.first
		add := func(key, value []byte, more, copied []record.Header) {
			room := maxBytes - record.HeaderSize - overhead
			if len(key)+len(value)+sizeOf(copied) > room {
				copied = nil
			}
			if len(key)+len(value) > room {
				key, value = nil, nil
			}
			size := builder.Size() + overhead + len(key) + len(value) + sizeOf(copied)
			if full = builder.Len() > 0 && size > min(maxBytes, maxLetterBytes); !full {
				builder.Add(now, key, value, slices.Concat(p.letterHeaders(next, s.status), more, copied)...)
				last, next = next, next+1
			}
		}
		addEmpty := func(to int64) bool {
			for next < to && !full {
				add(nil, nil, nil, nil)
			}
			return !full
		}
		if copies {
			// An unreadable record is treated like a deleted one.
			err := p.readRecords(max(s.first, p.replica.LogStart()), s.last+1, func(b record.Batch, r record.Record) bool {
				if addEmpty(r.Offset) {
					add(r.Key, r.Value, append(p.expiryHeader(r), p.transactionHeader(b)...), copyHeaders(r))
				}
				return !full
			})
			if err == tier.ErrPending && builder.Len() == 0 {
				return nil, last
			} else if err == tier.ErrPending {
				break
			}
		}
		if !addEmpty(s.last + 1) {
			break
		}
	}
	return builder.Build(), last
}

// letterHeaders returns the headers of a dead letter. The names and texts are Kafka's, apart from the topic id.
func (p *partition) letterHeaders(offset int64, st status) []record.Header {
	message := "Offset delivery count exceeded the threshold."
	if st.rejected {
		message = "Offset rejected by client."
	}
	return []record.Header{
		{Key: kafka.DeadLetterTopic, Value: []byte(p.replica.Topic)},
		{Key: kafka.DeadLetterPartition, Value: strconv.AppendInt(nil, int64(p.id.Number), 10)},
		{Key: kafka.DeadLetterOffset, Value: strconv.AppendInt(nil, offset, 10)},
		{Key: kafka.DeadLetterGroup, Value: []byte(p.g.id)},
		{Key: kafka.DeadLetterCount, Value: strconv.AppendInt(nil, int64(st.count), 10)},
		{Key: kafka.DeadLetterMessage, Value: []byte(message)},
		{Key: kafka.DeadLetterTopicID, Value: []byte(p.id.Topic.String())},
	}
}

// expiryHeader returns a dead letter header with the record's expiry time, or nil if the record does not expire. The
// header keeps "gregor group redrive" from sending the dead letter's copy of the record again after that time.
func (p *partition) expiryHeader(r record.Record) []record.Header {
	if !p.replica.Settings().Limits.Timed || r.Times().ExpiresAt == 0 {
		return nil
	}
	return []record.Header{{Key: kafka.DeadLetterExpiresAt, Value: strconv.AppendInt(nil, r.Times().ExpiresAt, 10)}}
}

// maxCopiedHeaders limits the number of headers in a copy. A small compressed batch can expand to millions of them.
const maxCopiedHeaders = 1000

// copyHeaders returns the dead letter headers that hold a record's own, or nil if it has too many. The prefix keeps them
// from taking effect in the dead letter topic, and from passing for the broker's.
func copyHeaders(r record.Record) []record.Header {
	if r.HeaderCount() > maxCopiedHeaders {
		return nil
	}
	copied := []record.Header{{Key: kafka.DeadLetterHeaders, Value: strconv.AppendInt(nil, int64(r.HeaderCount()), 10)}}
	for _, h := range r.Headers() {
		copied = append(copied, record.Header{Key: kafka.DeadLetterHeader + h.Key, Value: h.Value})
	}
	return copied
}

// sizeOf returns at least the number of bytes that headers take up in a record.
func sizeOf(headers []record.Header) (size int) {
	for _, h := range headers {
		size += len(h.Key) + len(h.Value) + 2*binary.MaxVarintLen32
	}
	return size
}

// transactionHeader returns a dead letter header if a batch's transaction is not known to have committed. Once the record is
// deleted, only this header keeps "gregor group redrive" from giving its copy to readers of committed records.
func (p *partition) transactionHeader(b record.Batch) []record.Header {
	if !b.Transactional() || p.g.settings().ReadCommitted {
		return nil
	}
	state := "open"
	if b.LastOffset() < p.replica.LastStableOffset() {
		found, aborted, err := p.replica.Read(b.BaseOffset(), 1, b.LastOffset()+1, true, true)
		found.Release()
		switch aborted := storage.AbortedTransactions(aborted); {
		case aborted.Contain(b):
			state = "aborted"
		case err == nil:
			return nil
		}
	}
	return []record.Header{{Key: kafka.DeadLetterTransaction, Value: []byte(state)}}
}

// lettersSent handles the result of producing the dead letters of the records in the spans, up to offset last.
func (p *partition) lettersSent(spans []span, last int64, err error) {
	if err != nil && err != deadletter.ErrUnavailable {
		p.letterFailures++
		p.warnOfLetters(err)
	}
	if err != nil {
		p.after(letterRetryDelay, func() { p.produceLetters(spans) })
		return
	}
	for ; len(spans) > 0 && spans[0].first <= last; spans = spans[1:] {
		p.g.m.Stats.DeadLetters.Add(min(spans[0].last, last) - spans[0].first + 1)
		p.window.change(spans[0].first, min(spans[0].last, last), func(st *status) {
			*st = status{state: archived, count: st.count, dirty: true}
		})
	}
	p.sendingLetters, p.letterFailures = false, 0 // the next batch starts once this change is stored
	p.settle()
}

// warnOfLetters logs an error that has lasted: once for the topic that the group has named, and once for its own.
func (p *partition) warnOfLetters(err error) {
	named, own := p.g.settings().DeadLetters, kafka.OwnLetterTopic(p.g.id)
	switch {
	case p.letterFailures == maxLetterFailures && named != own:
		p.g.m.Logger.Warn("cannot write to a dead letter topic, so the letters go to the group's own", "group", p.g.id,
			"partition", p.replica.TopicPartition, "topic", named, "own", own, "error", err)
	case p.letterFailures == 2*maxLetterFailures:
		p.g.m.Logger.Warn("cannot write dead letters, so their records hold up a share group", "group", p.g.id,
			"partition", p.replica.TopicPartition, "topic", own, "error", err)
	}
}
