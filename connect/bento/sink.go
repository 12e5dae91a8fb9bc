package bento

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warpstreamlabs/bento/public/service"
	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// closeTimeout limits how long a Bento component may take to close. It must be less than 5 seconds, after which the
// Gregor node kills this plugin process.
const closeTimeout = 3 * time.Second

// sink writes records to a Bento output.
type sink struct {
	output  *service.OwnedOutput
	log     *logger
	mode    mode
	largest int           // the maximum number of records in a batch; 0 for no limit
	timeout time.Duration // for one call to Put
	values  convert.Plain
	ctx     context.Context // canceled when the sink closes
	cancel  func()
	// nested is set if outputs or resources inside the output have processors. If one of these processors fails for
	// some messages in a batch, the error suggests that the output wrote the rest, when in fact it wrote nothing.
	nested bool

	// current is the batch for which the last Put returned a RetryError. The next Put receives the same records and
	// resumes the delivery.
	current *delivery
}

// mode is how records are handed to an output.
type mode int

const (
	together mode = iota // in batches
	byKey                // one by one; in order for each key, concurrently across keys
	inOrder              // one by one, in order
)

// oneByOne lists the outputs that write each message in a batch with a separate request, and stop at the first error.
// Handing them individual messages concurrently is faster, and yields a separate error for each message.
var oneByOne = []string{"http_client", "cypher"}

// mode returns how records are handed to the output.
func (c *configuration) mode() mode {
	if c.fields == nil {
		return inOrder
	}
	_, batching := c.fields["batching"].(map[string]any)
	if c.component.Config.child("batching") != nil && (batching || !slices.Contains(oneByOne, c.name) || c.fields["batch_as_multipart"] == true) {
		return together
	}
	if c.component.Config.child("max_in_flight") == nil || c.fields["max_in_flight"] == 1 {
		return inOrder
	}
	return byKey
}

// takeBatching removes the batch policy from the configuration, and returns the maximum batch size, or 0 if there is no
// limit. With a policy, the output would wait for more records to fill its batch, but the worker sends more records
// only after the current ones are written. The output would also hang if one of the policy's processors failed.
// takeBatching moves the policy's processors to the output's own list. They still process whole batches there, because
// the sink passes complete batches to the output.
func (c *configuration) takeBatching() (count int) {
	policy, ok := c.fields["batching"].(map[string]any)
	if !ok {
		return 0
	}
	delete(c.fields, "batching")
	if processors, _ := policy["processors"].([]any); len(processors) > 0 {
		own, _ := c.tree["processors"].([]any)
		c.tree["processors"] = slices.Concat(own, processors)
	}
	count, _ = policy["count"].(int)
	return max(count, 0)
}

func newSink(name string, config connect.Config) (connect.Sink, error) {
	c, err := read(output, name, config)
	if err != nil {
		return nil, err
	}
	s := &sink{log: &logger{}, mode: c.mode(), largest: c.takeBatching(), values: convert.NewPlain(), timeout: cmp.Or(config.Milliseconds("plugin.timeout.ms"), time.Minute) / 2,
		nested: hasProcessors(c.tree[c.name]) || hasProcessors(c.resources)}
	processors, _ := c.tree["processors"].([]any)
	c.tree["processors"] = append(slices.Clone(processors), map[string]any{lastName: map[string]any{}})
	// The worker retries records after transient errors. If http_client retried too, it would only delay the rejection
	// of bad records.
	if c.component.Config.child("retries") != nil && c.fields != nil && c.fields["retries"] == nil {
		c.fields["retries"] = 0
	}
	if s.output, err = create(c, (*service.ParsedConfig).FieldOutput, s.log); err != nil {
		return nil, err
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, s.output.Prime()
}

// hasProcessors reports whether a part of a configuration contains processors.
func hasProcessors(config any) bool {
	switch c := config.(type) {
	case map[string]any:
		for key, value := range c {
			if key == "processors" || hasProcessors(value) {
				return true
			}
		}
	case []any:
		return slices.ContainsFunc(c, hasProcessors)
	}
	return false
}

func (s *sink) Close() error {
	s.cancel()
	if s.current != nil && s.current.done != nil {
		<-s.current.done // the output panics if something writes to it after Close
	}
	limit, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return s.output.Close(limit)
}

// item is a record that has not been written yet.
type item struct {
	index   int // the position in the batch
	message *service.Message
}

// copy returns a copy of the item's message for one write attempt, with that attempt stored in its context.
func (i item) copy(a *attempt) *service.Message {
	m := i.message.Copy()
	return m.WithContext(context.WithValue(m.Context(), attemptKey{}, a))
}

// delivery tracks the progress of writing the records that were passed to Put.
type delivery struct {
	queues   [][]item   // each queue is written in order
	done     chan error // receives the result of the current attempt; nil if there is none
	mu       sync.Mutex
	rejected connect.Rejected
}

func (d *delivery) reject(i item, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rejected[i.index] = err
}

// Put writes records. If the output does not respond, Put returns a RetryError early enough that the node does not kill
// the process for being unresponsive. The write continues in the background.
func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	if s.current == nil {
		s.current = s.deliver(records)
	}
	d := s.current
	if d.done == nil {
		d.done = make(chan error, 1)
		go func(done chan<- error) { done <- s.write(d) }(d.done)
	}
	select {
	case err := <-d.done:
		d.done = nil
		if err != nil {
			return &connect.RetryError{Err: err}
		}
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(s.timeout):
		text := "the output has not written the records yet"
		if last := s.log.takeError(); last != "" {
			text += "; its last error was: " + last
		}
		return &connect.RetryError{Err: errors.New(text)}
	}
	s.current = nil
	if len(d.rejected) > 0 {
		return d.rejected
	}
	return nil
}

// deliver divides records into queues.
func (s *sink) deliver(records []*connect.Record) *delivery {
	type order struct {
		key    string
		record int // the record's index; set only for records without a key
	}
	d, queues := &delivery{rejected: connect.Rejected{}}, map[order]int{}
	for i, r := range records {
		m, key, err := s.message(r)
		if err != nil {
			d.rejected[i] = err
			continue
		}
		var o order
		if s.mode == byKey && key != nil {
			o = order{string(key), -1}
		} else if s.mode == byKey {
			o.record = i
		}
		n, known := queues[o]
		if !known {
			n = len(d.queues)
			queues[o], d.queues = n, append(d.queues, nil)
		}
		d.queues[n] = append(d.queues[n], item{i, m})
	}
	return d
}

// message converts a record to a message. It uses the same metadata keys as Bento's own Kafka input.
func (s *sink) message(r *connect.Record) (m *service.Message, key []byte, err error) {
	var value []byte
	if r.Value != nil {
		if value, err = s.values.Encode(r.ValueSchema, r.Value); err != nil {
			return nil, nil, fmt.Errorf("convert the value: %w", err)
		}
	}
	m = service.NewMessage(value)
	for _, h := range r.Headers {
		text, err := s.values.Encode(h.Schema, h.Value)
		if err != nil {
			return nil, nil, fmt.Errorf("convert the header %s: %w", h.Name, err)
		}
		m.MetaSetMut(h.Name, string(text))
	}
	if r.Key != nil {
		if key, err = s.values.Encode(r.KeySchema, r.Key); err != nil {
			return nil, nil, fmt.Errorf("convert the key: %w", err)
		}
		m.MetaSetMut("kafka_key", string(key))
	}
	m.MetaSetMut("kafka_topic", r.Topic)
	m.MetaSetMut("kafka_tombstone_message", r.Value == nil)
	if r.Partition != nil {
		m.MetaSetMut("kafka_partition", int(*r.Partition))
	}
	if r.Offset != nil {
		m.MetaSetMut("kafka_offset", int(*r.Offset))
	}
	if !r.Timestamp.IsZero() {
		m.MetaSetMut("kafka_timestamp_unix", r.Timestamp.Unix())
		m.MetaSetMut("kafka_timestamp_unix_ms", r.Timestamp.UnixMilli())
	}
	return m, key, nil
}

// write writes what is left of a delivery. After a transient error, the unwritten records stay in their queues.
func (s *sink) write(d *delivery) error {
	var group errgroup.Group // the output limits how many goroutines write concurrently
	for i := range d.queues {
		group.Go(func() error {
			for s.mode == together && len(d.queues[i]) > 0 {
				batch := d.queues[i][:min(len(d.queues[i]), cmp.Or(s.largest, len(d.queues[i])))]
				left, err := s.writeBatch(d, batch)
				d.queues[i] = slices.Concat(left, d.queues[i][len(batch):])
				if err != nil {
					return err
				}
			}
			for len(d.queues[i]) > 0 {
				next := d.queues[i][0]
				var a attempt
				err := s.output.Write(s.ctx, next.copy(&a))
				if s.ctx.Err() != nil {
					return s.ctx.Err()
				}
				if err == nil {
					err = a.err
				}
				if a.temporary(err) {
					return err
				} else if err != nil {
					d.reject(next, err)
				}
				d.queues[i] = d.queues[i][1:]
			}
			return nil
		})
	}
	return group.Wait()
}

// writeBatch writes items as one batch. After a transient error, it returns the items that are left. Some outputs
// report only that a batch failed, not which messages caused the failure. In that case writeBatch finds them by
// bisecting the batch. This duplicates messages if the output had already written some.
func (s *sink) writeBatch(d *delivery, items []item) (left []item, err error) {
	batch, attempts := make(service.MessageBatch, len(items)), make([]attempt, len(items))
	for i := range items {
		batch[i] = items[i].copy(&attempts[i])
	}
	indexer := batch.Index()
	err = s.output.WriteBatch(s.ctx, batch)
	if s.ctx.Err() != nil {
		return items, s.ctx.Err()
	}
	results, failed, known := byIndex(err, indexer), map[int]error{}, true
	for i, a := range attempts {
		result, covered := results[i]
		if a.err != nil {
			result = a.err
		} else if err != nil && (!covered || !a.passed || s.nested) {
			known = false // the output may not have written the message, even if the error does not list it
		}
		if result != nil {
			failed[i] = result
		}
	}
	if known {
		err = nil
		for i, it := range items {
			if attempts[i].temporary(failed[i]) {
				left, err = append(left, it), failed[i]
			} else if failed[i] != nil {
				d.reject(it, failed[i])
			}
		}
		return left, err
	}
	if slices.ContainsFunc(attempts, func(a attempt) bool { return a.temporary(err) }) {
		return items, err
	}
	if len(items) == 1 {
		d.reject(items[0], err)
		return nil, nil
	}
	first, second := items[:len(items)/2], items[len(items)/2:]
	if len(failed) > 0 && len(failed) < len(items) && len(results) == len(items) {
		first, second = nil, nil // a processor has failed: write the other messages first
		for i, it := range items {
			if failed[i] == nil {
				first = append(first, it)
			} else {
				second = append(second, it)
			}
		}
	}
	if left, err = s.writeBatch(d, first); err != nil {
		return slices.Concat(left, second), err
	}
	return s.writeBatch(d, second)
}

// byIndex returns each message's result by index, with nil for messages that were written. The map is empty if the
// error applies to the whole batch. It omits messages that processors have dropped or merged.
func byIndex(err error, indexer *service.Indexer) map[int]error {
	results := map[int]error{}
	var batch *service.BatchError
	if errors.As(err, &batch) && batch.IndexedErrors() > 0 {
		batch.WalkMessagesIndexedBy(indexer, func(i int, _ *service.Message, err error) bool {
			if results[i] == nil { // a processor can split a message
				results[i] = err
			}
			return true
		})
	}
	return results
}

// Most outputs return errors from their client libraries. These expressions recognize such errors by their text,
// because to distinguish them by type, this package would have to import all of those libraries.
var (
	// httpStatus matches http_client errors.
	httpStatus = regexp.MustCompile(`unexpected response code \((\d+)\)`)
	// parsing matches errors from outputs that cannot parse a record.
	parsing = regexp.MustCompile(`(?i)interpolation error|json`)
	// unavailable matches retriable errors from other outputs.
	unavailable = regexp.MustCompile(strings.Join([]string{
		`^failed to receive acknowledgement$`,        // amqp_0_9, also when the connection drops
		`^connection lost before Publish completed$`, // mqtt
		`^not connected$`,                            // nsq
		`^nats: (timeout|no responders available for request|no response from stream|outbound buffer limit exceeded|connection )`,
		`^(message send timeout|producer send queue is full|producer blocked|client memory buffer is full)$`, // pulsar
		`exceeded maximum number of attempts, |retry quota exceeded`,                                         // AWS; its SDK retries only transient errors
		`^failed to send \d+ messages$|failed to be delivered within backoff policy$`,                        // aws_sqs and aws_kinesis
		`(StatusCode: |RESPONSE |googleapi: Error )(408|429|5\d\d)\b`,                                        // AWS, Azure and Google Cloud
		`rpc error: code = (Unavailable|DeadlineExceeded|Aborted) `,                                          // gRPC
		`^server selection error: `, // mongodb
	}, "|"))
)

// temporary reports whether an error is unrelated to the record, so that the write can be retried.
func temporary(err error) bool {
	if err == nil {
		return false
	}
	var network net.Error // also matches context.DeadlineExceeded
	if errors.As(err, &network) || errors.Is(err, context.Canceled) || errors.Is(err, service.ErrNotConnected) {
		return true
	}
	if status := httpStatus.FindStringSubmatch(err.Error()); status != nil { // the rest of the text comes from the server
		return status[1] == "408" || status[1] == "429" || status[1][0] == '5'
	}
	return unavailable.MatchString(err.Error())
}

// temporary is like the package-level function of the same name, but also treats EOF from a closed connection as
// transient. EOF is not transient if it comes from a processor, or from an output that tried to parse an incomplete
// record, such as truncated JSON.
func (a attempt) temporary(err error) bool {
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return temporary(err) || ended && a.passed && a.err == nil && !parsing.MatchString(err.Error())
}
