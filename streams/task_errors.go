package streams

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// ErrorAction is what an error handler decides to do with a record.
type ErrorAction int

// These are the actions that an error handler can return (Java's FAIL and CONTINUE, and CONTINUE with a dead letter).
const (
	Fail       ErrorAction = iota // stop the task, and with it the app
	Skip                          // drop the record
	DeadLetter                    // drop the record and write it to the dead letter topic
)

// ErrorHandlers decide what happens to records that cannot be processed. A nil handler returns [Fail], unless it
// says otherwise.
type ErrorHandlers struct {
	// OnDecode is called if the key or value of a record cannot be decoded (Java's DeserializationExceptionHandler).
	OnDecode func(*RecordError) ErrorAction
	// OnProcess is called if an application function returns an error or panics (Java's ProcessingExceptionHandler,
	// KIP-1033). [Skip] drops only the result of the node that failed; other branches still process the record.
	OnProcess func(*RecordError) ErrorAction
	// OnEncode is called if a result or a row cannot be encoded, or if its topic rejects it, for example for its size
	// (Java's ProductionExceptionHandler).
	OnEncode func(*RecordError) ErrorAction
	// OnLate is called with [ErrLate] for a record whose windows have all closed, or that is older than the history of
	// a versioned table. A stream-stream join calls it only with [WithOnLate]. A nil handler returns [Skip].
	OnLate func(*RecordError) ErrorAction
	// OnGap is called if input has vanished before the app could read it. [Fail] stops the app; after any other result,
	// it continues with the records that are left. Gaps are always logged and counted. Without a handler, the app
	// continues only if it can rebuild the affected state, as for a global table whose topic was created again.
	OnGap func(*GapError) ErrorAction
	// DeadLetterTopic is the topic for records whose handler returns [DeadLetter] (errors.dead.letter.queue.topic.name,
	// KIP-1034).
	DeadLetterTopic string
}

var (
	// ErrLate is the cause of the errors that [ErrorHandlers].OnLate receives.
	ErrLate = errors.New("the record is too late")
	// ErrTimestampAhead is wrapped by the error of a record that exceeds [Config].MaxTimestampAhead.
	ErrTimestampAhead = errors.New("the timestamp is too far ahead")
)

// notTheRecord is an error for which the current record is not to blame. It stops the task without asking a handler,
// which would drop good records.
type notTheRecord struct{ error }

func (e notTheRecord) Unwrap() error { return e.error }

// late passes the current record to the handler for late records. The caller has counted it as dropped, and has nothing
// more to do with it.
func (t *streamTask) late() {
	t.countLate()
	if t.config.Errors.OnLate != nil {
		panic(nodeError{t.lateError(), lateness})
	}
}

// AlwaysSkip is an error handler that always returns [Skip] (Java's LogAndContinue handlers, without the log).
func AlwaysSkip(*RecordError) ErrorAction { return Skip }

// AlwaysDeadLetter is an error handler that always returns [DeadLetter].
func AlwaysDeadLetter(*RecordError) ErrorAction { return DeadLetter }

// A RecordError describes a record that could not be processed. Key and Value are the bytes of the input record. If the
// error occurred in a punctuation or during a commit, they are nil, and Topic, Partition, Offset and Timestamp are
// those of the last input record.
type RecordError struct {
	Node      string
	Topic     string
	Partition int32
	Offset    int64
	Key       []byte
	Value     []byte
	Timestamp int64
	Err       error
	Stack     string // stack trace, if Err was a panic

	noInput bool   // the error occurred in a punctuation or during a commit
	handler string // the field of ErrorHandlers that has let the error stop the task, if any
}

type failureKind int

const (
	processing failureKind = iota
	decoding
	producing
	lateness
)

// Error implements error.
func (e *RecordError) Error() string {
	if e.noInput {
		return fmt.Sprintf("streams: node %s failed in a punctuation or during a commit: %v", e.Node, e.Err)
	}
	return fmt.Sprintf("streams: node %s failed at %s-%d offset %d: %v", e.Node, e.Topic, e.Partition, e.Offset, e.Err) + e.remedy()
}

func (e *RecordError) remedy() string {
	if e.noInput || e.handler == "" {
		return ""
	}
	return fmt.Sprintf("; to get past the record, let Config.Errors.%s return Skip or DeadLetter", e.handler)
}

// Unwrap returns the error of the function or serde that failed.
func (e *RecordError) Unwrap() error { return e.Err }

// The functions that pass records between nodes do not return errors, so that forwarding a record needs no error
// checks. They panic instead. A nodeError panic is recovered at the node that caused it, where an error handler decides
// what to do. If the task has to stop, a taskError panic propagates from there up to the task method that was called,
// which returns it as an error (see recoverError).
type (
	nodeError struct {
		err  error
		kind failureKind
	}
	taskError struct{ failure *RecordError }
)

// must panics with a nodeError if err is not nil.
func must(err error) {
	if err != nil {
		panic(nodeError{err, processing})
	}
}

// recoverNode is deferred around each node. It turns a panic in the node into a RecordError and calls the error
// handler.
func (p *nodeInstance) recoverNode() {
	switch cause := recover().(type) {
	case nil:
	case taskError:
		panic(cause)
	case nodeError:
		p.failed(cause.err, cause.kind, "")
	case error:
		p.failed(cause, processing, string(debug.Stack()))
	default:
		p.failed(fmt.Errorf("panic: %v", cause), processing, string(debug.Stack()))
	}
}

func (p *nodeInstance) failed(err error, kind failureKind, stack string) {
	t := p.task
	e := &RecordError{Node: p.node.name, Topic: t.input.Topic, Partition: t.input.Partition, Offset: t.input.Offset,
		Timestamp: t.input.Timestamp, Err: err, Stack: stack, noInput: !t.hasInput}
	if t.hasInput {
		e.Key, e.Value = t.input.Key, t.input.Value
	}
	handlers := &t.config.Errors
	ask := [...]func(*RecordError) ErrorAction{handlers.OnProcess, handlers.OnDecode, handlers.OnEncode, handlers.OnLate}[kind]
	if errors.As(err, &notTheRecord{}) || errors.Is(err, serde.ErrUnavailable) {
		panic(taskError{e})
	}
	action := Fail
	if ask != nil {
		action = ask(e)
	}
	switch action {
	case Skip:
	case DeadLetter:
		if t.config.Errors.DeadLetterTopic == "" {
			e.Err = streamhook.Advise(err, "the error handler returned DeadLetter, but ErrorHandlers.DeadLetterTopic is not set")
			panic(taskError{e})
		}
		t.sendDeadLetter(e)
	default:
		e.handler = [...]string{"OnProcess", "OnDecode", "OnEncode", "OnLate"}[kind]
		panic(taskError{e})
	}
	if kind != lateness {
		t.drop()
	}
}

func (t *streamTask) sendDeadLetter(e *RecordError) {
	m := e.letter(t.config.Errors.DeadLetterTopic)
	if t.rejection(m.Topic, 0, m.Timestamp) != nil {
		m.Headers = append(m.Headers, Header{Key: "__streams.errors.timestamp", Value: strconv.AppendInt(nil, m.Timestamp, 10)})
		m.Timestamp = engine.NoTimestamp
	}
	m.Headers = t.withInputHeaders(e, m)
	if err := cmp.Or(t.requireOutput(m.Topic), t.rejection(m.Topic, sizeOf(m.Key, m.Value, m.Headers), m.Timestamp)); err != nil {
		e.Err = fmt.Errorf("%w (no dead letter was written: %w)", e.Err, err)
		panic(taskError{e})
	}
	t.out.Send(m)
}

// withInputHeaders puts the failed record's own headers before those of its letter, if the task still has them and they fit.
func (t *streamTask) withInputHeaders(e *RecordError, letter engine.Message) []Header {
	if in := t.input; !t.hasInput || in.Topic != e.Topic || in.Partition != e.Partition || in.Offset != e.Offset {
		return letter.Headers
	}
	count := Header{Key: kafka.StreamsLetterHeaders, Value: strconv.AppendInt(nil, int64(len(t.input.Headers)), 10)}
	all := slices.Concat(t.input.Headers, []Header{count}, letter.Headers)
	if t.rejection(letter.Topic, sizeOf(letter.Key, letter.Value, all), letter.Timestamp) != nil {
		return letter.Headers
	}
	return all
}

// letter returns the record for the dead letter topic: the input record with the headers defined by KIP-1034.
func (e *RecordError) letter(topic string) engine.Message {
	header := func(name, value string) Header { return Header{Key: "__streams.errors." + name, Value: []byte(value)} }
	return engine.Message{Topic: topic, Partition: -1, Key: e.Key, Value: e.Value, Timestamp: e.Timestamp, Headers: []Header{
		header("exception", fmt.Sprintf("%T", e.Err)),
		header("stacktrace", e.Stack),
		header("message", e.Err.Error()),
		header("topic", e.Topic),
		header("partition", strconv.Itoa(int(e.Partition))),
		header("offset", strconv.FormatInt(e.Offset, 10)),
	}}
}

// recoverError is deferred in the methods of a task. It sets err to the error that stopped the task. This includes the
// errors that stores panic with when they cannot read or write their rows.
func (t *streamTask) recoverError(err *error) {
	switch cause := recover().(type) {
	case nil:
	case taskError:
		*err = cause.failure
	case nodeError:
		*err = cause.err
	case runtime.Error:
		panic(cause)
	case error:
		*err = cause
	default:
		panic(cause)
	}
}
