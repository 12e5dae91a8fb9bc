package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// topicLog reads the _schemas topic into memory, and writes to it.
//
// As in the broker's coordinators, a change takes two steps. First, the change's decide callback determines which
// records to write, using a copy of the state. Then, once those records are committed, the reader applies them like all
// other records. Changes that arrive in the meantime are decided together and written in one transaction. Each change
// is decided using a copy of the state that includes the changes before it.
//
// The transactional ID ensures that only one node writes. When a node starts writing, it fences the previous writer and
// then reads what that node committed.
type topicLog struct {
	Options

	state    atomic.Pointer[state]
	id       atomic.Pointer[kafka.TopicID] // nil until the topic exists
	gaps     *follow.Tally
	usedIDs  map[string]int // the highest ID of earlier topics, by context; never modified
	replaced atomic.Bool    // the state has records that the topic no longer has

	mu      sync.Mutex    // guards reader and writing; also held while the state is copied and replaced
	reader  *admin.Reader // nil until the first request
	writing bool          // whether writeAll is running

	syncing sync.Mutex // held while a goroutine reads the topic up to its end
	synced  time.Time  // start time of the last successful read to the end

	wrote   bool         // whether writeAll has written a record
	start   atomic.Int64 // the topic's first offset when writeAll began to write
	waiting chan *change
	closed  context.Context
	close   context.CancelFunc
	running sync.WaitGroup
}

// change is a pending change. done is closed when it has been written or has failed.
type change struct {
	decide func(*state) ([]*record, error)
	err    error
	done   chan struct{}
}

const (
	// timeout limits how long the registry waits for brokers.
	timeout = 15 * time.Second
	// maxRecord is the size of the largest record that brokers accept by default, excluding the batch header.
	maxRecord = 1<<20 - 200
	// maxTogether and maxTogetherBytes limit the number of changes and bytes in one transaction.
	maxTogether, maxTogetherBytes = 1000, 16 << 20
	transactionalID               = wire.RegistryTransactionalID
)

func newTopicLog(o Options, gaps *follow.Tally) *topicLog {
	l := &topicLog{Options: o, gaps: gaps, waiting: make(chan *change)}
	l.state.Store(newState())
	l.closed, l.close = context.WithCancel(context.Background())
	return l
}

func (l *topicLog) stop() {
	l.mu.Lock()
	l.close()
	l.mu.Unlock() // from here on, no new goroutine starts
	l.running.Wait()
}

func (l *topicLog) current() *state { return l.state.Load() }

// update replaces the state with a copy that f has changed.
func (l *topicLog) update(f func(*state)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := l.current().copy()
	f(next)
	l.outdated() // notes which topic the state comes from
	l.state.Store(next)
}

// sync reads the topic up to its end. It returns a state with everything that was committed when sync was called. If
// the topic does not exist, the state is empty.
func (l *topicLog) sync(ctx context.Context) (*state, error) {
	called := time.Now()
	l.syncing.Lock()
	defer l.syncing.Unlock()
	if l.synced.After(called) { // another goroutine has read the topic up to its end in the meantime
		return l.current(), nil
	}
	began := time.Now()
	reader, err := l.connect()
	if err != nil {
		return nil, err
	}
	if len(reader.Following()) == 0 {
		var missing *admin.NotFoundError
		if _, err := reader.Cluster.Topics(ctx, Topic); errors.As(err, &missing) {
			return l.current(), nil
		} else if err != nil {
			return nil, err
		}
		reader.FollowFrom(wholeTopic())
	}
	if err := reader.Sync(ctx); err != nil {
		return nil, err
	}
	l.synced = began
	if !l.current().complete {
		l.update(func(s *state) { s.complete = true })
	}
	return l.current(), nil
}

// connect returns the reader of the topic. The first call starts the reader.
func (l *topicLog) connect() (*admin.Reader, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reader != nil || l.closed.Err() != nil {
		return l.reader, l.closed.Err()
	}
	reader, err := admin.NewReader(l.Client, l.apply)
	if err != nil {
		return nil, err
	}
	l.reader = reader
	l.running.Go(func() { reader.Run(l.closed, l.failed) })
	return reader, nil
}

// follow makes the reader read the topic, which must exist.
func (l *topicLog) follow() (*admin.Reader, error) {
	reader, err := l.connect()
	if err == nil {
		reader.FollowFrom(wholeTopic())
	}
	return reader, err
}

func (l *topicLog) apply(records []*kgo.Record) {
	l.update(func(s *state) {
		for _, r := range records {
			decoded, err := decode(r.Key, r.Value, r.Timestamp.UnixMilli())
			if err != nil {
				l.Logger.Warn("ignoring an invalid record", "topic", Topic, "offset", r.Offset, "error", err)
			} else if decoded != nil {
				s.apply(decoded)
			}
		}
	})
}

// write makes a change and returns once the state includes it. The decide callback receives a state that it may modify.
// The callback returns the records to write, if there are any, or an error for the client.
func (l *topicLog) write(ctx context.Context, decide func(*state) ([]*record, error)) error {
	if err := l.startWriting(); err != nil {
		return err
	}
	c := &change{decide: decide, done: make(chan struct{})}
	select {
	case l.waiting <- c:
	case <-ctx.Done():
		return ctx.Err()
	case <-l.closed.Done():
		return l.closed.Err()
	}
	<-c.done
	return c.err
}

// startWriting starts the goroutine that writes changes, unless it is already running.
func (l *topicLog) startWriting() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.writing && l.closed.Err() == nil {
		l.writing = true
		l.running.Go(l.writeAll)
	}
	return l.closed.Err()
}

// writeAll writes pending changes until the log is closed.
func (l *topicLog) writeAll() {
	var client *kgo.Client
	defer func() {
		if client != nil {
			client.Close()
		}
	}()
	for {
		var together []*change
		select {
		case c := <-l.waiting:
			together = append(together, c)
		case <-l.closed.Done():
			return
		}
		ctx, cancel := context.WithTimeout(l.closed, 2*timeout)
		var err error
		if client == nil {
			client, err = l.beginWriting(ctx)
		} else if !l.wrote { // a link may have filled the empty topic
			_, err = l.sync(ctx)
		}
		if err == nil {
			together, err = l.commit(ctx, client, together)
		}
		cancel()
		if err != nil && client != nil {
			client.Close() // the state of the client's transaction is unknown
			client = nil
		}
		for _, c := range together {
			if c.err == nil {
				c.err = err
			}
			close(c.done)
		}
	}
}

// beginWriting creates the topic if it does not exist, fences the previous writer, and reads what that writer
// committed.
func (l *topicLog) beginWriting(ctx context.Context) (*kgo.Client, error) {
	client, err := l.Client(kgo.TransactionalID(transactionalID), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(1<<20),
		kgo.ProducerLinger(0), kgo.TransactionTimeout(2*timeout), kgo.RecordDeliveryTimeout(timeout))
	if err != nil {
		return nil, err
	}
	start, err := prepareTopic(ctx, client)
	if err == nil {
		l.start.Store(start)
		_, _, err = client.ProducerID(ctx)
	}
	if err == nil {
		err = l.verify(ctx)
	}
	if err == nil {
		_, err = l.sync(ctx)
	}
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("start writing schemas: %w", admin.AdviseServiceRole(err))
	}
	return client, nil
}

// commit decides the given changes and any others that arrive in the meantime, and writes their records in one
// transaction. It returns all of these changes once the state includes them, or after an error.
func (l *topicLog) commit(ctx context.Context, client *kgo.Client, together []*change) ([]*change, error) {
	l.mu.Lock()
	draft := l.current().copy()
	l.mu.Unlock()
	var records []*kgo.Record
	size := 0
	for i := 0; i < len(together); i++ {
		added, err := l.decide(together[i], draft)
		together[i].err = err
		for _, r := range added {
			size += len(r.Value)
		}
		records = append(records, added...)
		if len(together) < maxTogether && size < maxTogetherBytes {
			select {
			case c := <-l.waiting:
				together = append(together, c)
			default:
			}
		}
	}
	if len(records) == 0 {
		return together, nil
	}
	if err := client.BeginTransaction(); err != nil {
		return together, err
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return together, fmt.Errorf("write to %s: %w", Topic, admin.AdviseServiceRole(err))
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return together, fmt.Errorf("write to %s: %w", Topic, err)
	}
	l.wrote = true
	reader, err := l.follow()
	if err == nil {
		err = reader.AwaitRecords(ctx, records)
	}
	return together, err
}

// decide returns the records of a change, and applies them to the draft.
func (l *topicLog) decide(c *change, draft *state) ([]*kgo.Record, error) {
	decided, err := c.decide(draft)
	if err != nil {
		return nil, err
	}
	records, err := encodeAndApply(decided, draft)
	if err != nil {
		return nil, err
	}
	for _, r := range decided {
		more, err := encodeAndApply(draft.keepHighestID(r.key.Subject), draft)
		if err != nil { // the draft already contains the change, so its records must be written
			l.Logger.Warn("cannot store the highest schema ID", "subject", r.key.Subject, "error", err)
		}
		records = append(records, more...)
	}
	return records, nil
}

// encodeAndApply encodes records for the topic. It applies them to the draft only if all of them can be written.
func encodeAndApply(decided []*record, draft *state) ([]*kgo.Record, error) {
	var records []*kgo.Record
	for _, r := range decided {
		k, err := encode(r.key)
		if err != nil {
			return nil, err
		}
		var v []byte
		if r.value != nil {
			if v, err = encode(r.value); err != nil {
				return nil, err
			}
		}
		if len(k)+len(v) > maxRecord {
			return nil, httpapi.Errorf(codeTooLarge, "the schema needs a record of %d bytes, and the maximum is %d", len(k)+len(v), maxRecord)
		}
		records = append(records, &kgo.Record{Topic: Topic, Key: k, Value: v})
	}
	for _, r := range decided {
		draft.apply(r)
	}
	return records, nil
}
