package bento

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warpstreamlabs/bento/public/service"

	"github.com/gregorhq/gregor/connect"
)

const (
	// maxRecords and maxSize limit the number of records and bytes that Poll returns. A single message can exceed
	// maxSize.
	maxRecords, maxSize = 2000, 4 << 20
	// linger is how long Poll waits for the next message once it has at least one. maxLinger limits the total time that
	// Poll spends collecting messages after the first.
	linger, maxLinger = 5 * time.Millisecond, 100 * time.Millisecond
	// startTimeout is how long Poll waits for the first message before it reports an error from the input.
	startTimeout = 30 * time.Second
	// retryPause is how long Poll waits after a transient error.
	retryPause = time.Second
)

// sourceOptions are the options that say how messages become records.
var sourceOptions = []connect.Option{
	{Name: "topic", Required: true, Importance: "HIGH", Doc: `The topic for the records. It can depend on the message, as in events-${! json("type") }.`, Check: checkTemplate},
	{Name: "key", Doc: `The record key, such as ${! json("id") }. By default, records have no key.`, Check: checkTemplate},
	{Name: "headers", Type: connect.ListOption, Doc: "The metadata keys to copy to record headers."},
}

func checkTemplate(text string) error {
	_, err := service.NewInterpolatedString(text)
	return err
}

// source reads records from an input.
type source struct {
	input      *service.OwnedInput
	log        *logger
	topic, key *service.InterpolatedString // key is nil if records have no key
	headers    []string

	started  bool                   // whether the input has read something
	records  []connect.SourceRecord // read, but not returned yet
	returned int                    // the number of records in the last result of Poll
	unacked  []unacked              // batches that the worker has not fully written yet
}

// unacked is a batch of messages that has not been acknowledged yet.
type unacked struct {
	ack  service.AckFunc
	left int // the number of records that have not been written yet
}

func checkSource(name string, config connect.Config) map[string]string {
	if config["exactly.once.support"] == "required" {
		return map[string]string{"exactly.once.support": "Bento inputs redeliver messages after a crash; use \"requested\""}
	}
	return check(input, name, config)
}

func newSource(name string, config connect.Config) (connect.Source, error) {
	c, err := read(input, name, config)
	if err != nil {
		return nil, err
	}
	s := &source{log: &logger{}, headers: config.List("headers")}
	if s.topic, err = service.NewInterpolatedString(config["topic"]); err != nil {
		return nil, &optionError{"topic", err}
	}
	if text := config["key"]; text != "" {
		if s.key, err = service.NewInterpolatedString(text); err != nil {
			return nil, &optionError{"key", err}
		}
	}
	s.input, err = create(c, (*service.ParsedConfig).FieldInput, s.log)
	return s, err
}

// Poll implements connect.Source.
func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if len(s.records) > 0 { // the rest of a large batch
		return s.next(), nil
	}
	var first time.Time // when the first message arrived
	for size := 0; len(s.records) < maxRecords && size < maxSize && (first.IsZero() || time.Since(first) < maxLinger); {
		wait := startTimeout
		if len(s.records) > 0 {
			wait = linger
		}
		limit, cancel := context.WithTimeout(ctx, wait)
		batch, ack, err := s.input.ReadBatch(limit)
		cancel()
		switch {
		case errors.Is(err, service.ErrEndOfInput) && len(s.records) == 0:
			<-ctx.Done() // the input is exhausted, but a task runs until the worker stops it
			return nil, nil
		case err != nil && len(s.records) == 0 && ctx.Err() == nil:
			// A RetryError makes the worker restart the task. Once the input has read something, a restart could lose
			// its position, so from then on Poll ignores the errors that the input logs.
			if last := s.log.takeError(); last != "" && !s.started {
				return nil, &connect.RetryError{Err: errors.New("the input has not read anything yet; its last error was: " + last)}
			}
			return nil, nil
		case err != nil:
			return s.next(), nil
		}
		records, length, err := s.convert(batch)
		if temporary(err) { // for example, a processor cannot reach its server
			_ = ack(ctx, errors.New(err.Error())) // redeliver the whole batch; err itself might list only some messages
			if len(s.records) == 0 {
				select {
				case <-ctx.Done():
				case <-time.After(retryPause):
				}
			}
			return s.next(), nil
		}
		s.started, s.unacked = true, append(s.unacked, unacked{ack, len(batch)})
		if err != nil {
			return nil, err
		}
		if first.IsZero() {
			first = time.Now()
		}
		s.records, size = append(s.records, records...), size+length
	}
	return s.next(), nil
}

// next removes up to maxRecords records from s.records, and returns them as the result of Poll.
func (s *source) next() []connect.SourceRecord {
	count, size := 0, 0
	for ; count < min(len(s.records), maxRecords) && size < maxSize; count++ {
		size += len(s.records[count].Value.([]byte))
	}
	next := s.records[:count:count]
	s.records, s.returned = s.records[count:], count
	return next
}

// Commit implements connect.Committer. It acknowledges the messages whose records have all been written.
func (s *source) Commit(ctx context.Context) error {
	for len(s.unacked) > 0 {
		first := &s.unacked[0]
		written := min(s.returned, first.left)
		first.left, s.returned = first.left-written, s.returned-written
		if first.left > 0 {
			return nil
		}
		if err := first.ack(ctx, nil); err != nil {
			return &connect.RetryError{Err: fmt.Errorf("acknowledge messages: %w", err)}
		}
		s.unacked = s.unacked[1:]
	}
	return nil
}

// convert converts messages to records, and also returns their total content size.
func (s *source) convert(batch service.MessageBatch) (records []connect.SourceRecord, size int, err error) {
	for i := range batch {
		r, err := s.record(batch, i)
		if err != nil {
			return nil, 0, err
		}
		records, size = append(records, r), size+len(r.Value.([]byte))
	}
	return records, size, nil
}

// record converts a message to a record.
func (s *source) record(batch service.MessageBatch, i int) (r connect.SourceRecord, err error) {
	if err := batch[i].GetError(); err != nil {
		return r, fmt.Errorf("input processor failed: %w", err)
	}
	content, err := batch[i].AsBytes()
	if err != nil {
		return r, err
	}
	r.Value, r.ValueSchema = content, bytesSchema
	if content == nil {
		r.Value = []byte{}
	}
	if r.Topic, err = batch.TryInterpolatedString(i, s.topic); err != nil {
		return r, fmt.Errorf("determine the message's topic: %w", err)
	}
	if s.key != nil {
		key, err := batch.TryInterpolatedBytes(i, s.key)
		if err != nil {
			return r, fmt.Errorf("determine the message's key: %w", err)
		}
		r.Key, r.KeySchema = key, bytesSchema
	}
	for _, name := range s.headers {
		if value, ok := batch[i].MetaGet(name); ok {
			r.Headers = append(r.Headers, connect.Header{Name: name, Schema: bytesSchema, Value: []byte(value)})
		}
	}
	return r, nil
}

var bytesSchema = &connect.Schema{Type: connect.TypeBytes}

// Close implements connect.Source. It rejects all unacknowledged messages, so that the external system can deliver them
// again.
func (s *source) Close() error {
	limit, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	ended := errors.New("the task has ended")
	for _, u := range s.unacked {
		_ = u.ack(limit, ended)
	}
	// If the input has processors, they may already hold the next messages. The input does not close until those
	// messages are acknowledged or rejected, so read and reject them too.
	go func() {
		for {
			_, ack, err := s.input.ReadBatch(limit)
			if err != nil {
				return
			}
			_ = ack(limit, ended)
		}
	}()
	return s.input.Close(limit)
}
