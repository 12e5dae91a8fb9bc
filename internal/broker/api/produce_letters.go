package api

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/deadletter"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// With schema.validation.on.error=dead-letter, the records that fail schema validation go to the topic TOPIC.dlq
// as dead letters, instead of failing their batch. The valid records are appended to the partition. Once that append is
// acknowledged, the node writes the dead letters, and only then answers the producer. If the dead letters cannot be
// written, the producer gets a retriable error. The partition ignores the producer's retry as a duplicate, but the node
// tries again to write the dead letters. This works only if the same records fail validation again during the retry.
// docs/reference/registry.md describes the case in which they do not.
//
// A permanent error tells the producer that nothing was appended, so it may reuse the batch's sequence numbers, and the
// partition would drop those records as duplicates. The node therefore checks before the append whether the dead letter
// topic accepts the dead letters, and returns only retriable errors after it, also to a retry.

const (
	acceptsLetters = config.AcceptsDeadLetters
	// maxLetterBytes limits the dead letters of one request before compression. The dead letter of a tiny record is
	// much larger than the record, because of its headers.
	maxLetterBytes = 8 << 20
	// letterTimeout is how long the leader of the dead letter topic waits for its followers.
	letterTimeout = 10 * time.Second
)

// deadLetters are the records that were removed from one batch of a request.
type deadLetters struct {
	batch   int // the index in Batches
	target  deadletter.Target
	records record.Batch
}

// divert is called when the request's last batch has just been refused. If the topic is configured for dead letters,
// divert turns the batch's invalid records into dead letters. If the topic is not, or if the records cannot be
// diverted, the batch stays refused.
func (r *produceRequest) divert(p *replica.Partition, batch record.Batch, now int64) {
	image, name, index := r.api.Image(), p.Topic+config.DeadLetterSuffix, len(r.Batches)-1
	s, own := &r.Batches[index], r.api.Layers(image, p.Topic)
	if limits := &p.Settings().Limits; limits.Check == nil || !limits.Diverts {
		return
	}
	target, err := r.api.Letters.Find(image, name, s.Number)
	switch {
	case own.TopicBool(acceptsLetters): // its dead letters would wait behind the request that caused them
		r.keepRefused(s, p, batch, fmt.Sprintf("%s has %s=true, and a dead letter topic has no dead letters of its own",
			p.Topic, acceptsLetters))
		return
	case kafka.CheckTopicName(name) != nil:
		r.keepRefused(s, p, batch, "the topic's name is too long to add "+config.DeadLetterSuffix)
		return
	case err == deadletter.ErrNotAllowed:
		r.keepRefused(s, p, batch, fmt.Sprintf("%s does not accept them; allow them with: gregor topic alter %[1]s -c %s=true",
			name, acceptsLetters))
		return
	}
	letters, stage := r.setAside(s, p, batch, now)
	if stage == nil && r.letterBytes > maxLetterBytes {
		r.keepRefused(s, p, batch, lettersTooLarge)
	}
	if stage == nil {
		return
	}
	if err == nil {
		err = r.checkLetters(target, letters, batch, now)
	}
	switch err {
	case nil:
		if stage(false); letters.Count() > 0 {
			r.letters = append(r.letters, deadLetters{index, target, letters})
		}
	case deadletter.ErrMissing:
		r.api.Letters.Create(name)
		stage(true)
	case deadletter.ErrUnavailable:
		stage(true)
	default:
		r.keepRefused(s, p, batch, err.Error())
	}
}

// checkLetters reserves the memory for the dead letters of a batch, and checks that the target accepts them.
func (r *produceRequest) checkLetters(target deadletter.Target, letters, batch record.Batch, now int64) error {
	switch {
	case len(letters) > target.MaxBytes || !r.reserve(int64(len(letters)+len(batch))):
		return errors.New(lettersTooLarge)
	case letters.Count() == 0:
		return nil
	}
	return r.api.Letters.Check(target, letters, now)
}

const lettersTooLarge = "they are too large for one batch; send smaller batches, or raise max.message.bytes and " +
	"segment.bytes of the dead letter topic"

// keepRefused adds to a refused batch's messages why its records cannot become dead letters. It also logs the reason,
// once for each topic, because many clients show only the error code.
func (r *produceRequest) keepRefused(s *replica.Staged, p *replica.Partition, batch record.Batch, reason string) {
	if p.Holds(batch) { // see the top of the file
		s.Err, s.Records = kafka.RequestTimedOut, nil
	}
	why := "; no dead letters were written: " + reason
	s.Message += why
	if len(s.Records) > 0 { // the Java producer shows a record's message instead of the batch's
		s.Records[0].Message += why
	}
	kind, _, _ := strings.Cut(reason, ":") // the rest can differ from batch to batch
	if r.api.letterWarnings.add(p.Topic + " " + kind) {
		r.api.Logger.Warn("rejecting invalid records instead of writing dead letters", "topic", p.Topic, "reason", reason)
	}
}

// setAside returns the dead letters of a batch, and the result of Staged.Divert. The dead letters have the same headers
// as Kafka Connect's, so tools that replay Connect's dead letters work for them too.
func (r *produceRequest) setAside(
	s *replica.Staged, p *replica.Partition, batch record.Batch, now int64,
) (record.Batch, func(later bool)) {
	// Even a small batch can produce maxLetterBytes of dead letters, and no memory pool accounts for them until they
	// are compressed. The lock bounds this memory by allowing only one batch to be diverted at a time.
	r.api.diverting.Lock()
	defer r.api.diverting.Unlock()
	options := record.DefaultBatchOptions()
	options.Codec = record.Zstd
	builder := record.NewBuilder(options)
	stage := s.Divert(p, batch, now, func(invalid record.Record, reason string) bool {
		const headerBytes = 48 // of a decoded header
		if r.letterBytes+builder.Size()+len(invalid.Key)+len(invalid.Value)+len(invalid.EncodedHeaders())+
			invalid.HeaderCount()*headerBytes > maxLetterBytes {
			r.letterBytes = maxLetterBytes + 1 // the request gets no more dead letters
			return false
		}
		builder.Add(now, invalid.Key, invalid.Value, append(invalid.Headers(),
			record.Header{Key: "__connect.errors.topic", Value: []byte(p.Topic)},
			record.Header{Key: "__connect.errors.partition", Value: strconv.AppendInt(nil, int64(s.Number), 10)},
			record.Header{Key: "__connect.errors.stage", Value: []byte("KAFKA_PRODUCE")},
			record.Header{Key: "__connect.errors.exception.message", Value: []byte(reason)})...)
		return true
	})
	if r.letterBytes += builder.Size(); stage == nil {
		return nil, nil
	}
	return slices.Clone(builder.Build()), stage // cloning drops the buffer's capacity from before compression
}

// sendLetters writes the dead letters of the batches that have succeeded, and then sends the response.
func (r *produceRequest) sendLetters() {
	all := r.letters
	r.letters = nil
	var left atomic.Int32
	left.Store(int32(len(all)))
	for _, l := range all {
		done := func() {
			if left.Add(-1) == 0 {
				r.answer()
			}
		}
		s := &r.Batches[l.batch]
		if s.Err != kafka.None {
			done()
			continue
		}
		r.api.Letters.Write(wire.TopicLettersClient+r.topics[s.Topic].found, l.target, l.records, letterTimeout, func(err error) {
			if err != nil {
				s.Err, s.Message = kafka.RequestTimedOut, "the dead letters could not be written to "+l.target.Topic+": "+err.Error()
			}
			done()
		})
	}
}
