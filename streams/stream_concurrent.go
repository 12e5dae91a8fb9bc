package streams

import (
	"context"
	"fmt"
	"runtime/debug"

	"github.com/gregorhq/gregor/streams/serde"
)

// MapValuesConcurrently is like [TryMapValues], but runs up to limit calls of f at the same time, over all tasks of the
// instance. Use it for requests to other services. Java has no such operator.
//
// The calls for one key run one after the other, in the order of their records. The results are passed on in the order
// of the input. A commit waits for the calls that have begun, so without [Config].AtLeastOnce, each result takes effect
// once. The call itself is repeated after a crash.
//
// f must be safe for concurrent use, and should limit its own time. ctx is canceled when the task is closed, and
// [Config].StopTimeout after the app has begun to stop. Errors and panics are passed to [ErrorHandlers].OnProcess.
func MapValuesConcurrently[K, V, V2 any](
	s *Stream[K, V], limit int, f func(ctx context.Context, k K, v V) (V2, error), opts ...Option,
) *Stream[K, V2] {
	if limit < 1 || limit > maxConcurrentCalls {
		s.b.fail("the limit of concurrent calls must be between 1 and %d (got %d)", maxConcurrentCalls, limit)
	}
	name := s.b.nodeName(optionsOf(opts).name, "KSTREAM-MAPVALUES-")
	keys := requireSerde(s.b, s.keys, "MapValuesConcurrently")
	slots := make(chan struct{}, max(limit, 1))
	n := &node{name: name, kind: processorNode, parents: []*node{s.node}, concurrent: true}
	n.start = func(t *streamTask, at *nodeInstance) {
		ctx, cancel := context.WithCancel(t.config.lifetime)
		c := &caller[K, V, V2]{at: at, ctx: ctx, f: f, keys: keys, slots: slots, byKey: map[string][]*call{},
			inputs: nullsOf[V](), results: nullsOf[V2](), out: forwarderOf[K, V2](t, n)}
		t.flushes = append(t.flushes, t.finishCalls)
		t.closes = append(t.closes, func() error {
			cancel()
			return nil
		})
		connect(s.node, at, c.process)
	}
	return &Stream[K, V2]{b: s.b, node: s.b.add(n), keys: s.keys, rekeyed: s.rekeyed}
}

const (
	maxConcurrentCalls = 100_000
	// maxCallsPerKey limits how many calls for one key can be unfinished. A commit waits for them, one after the other.
	maxCallsPerKey = 4
	// resultsPerSlot limits how many results can wait behind a slow call, as a multiple of the operator's limit.
	resultsPerSlot = 8
)

// caller runs MapValuesConcurrently in a task.
type caller[K, V, V2 any] struct {
	at      *nodeInstance
	ctx     context.Context
	f       func(context.Context, K, V) (V2, error)
	keys    serde.Serde[K]
	slots   chan struct{}      // has an element for each unfinished call
	byKey   map[string][]*call // the calls whose results have not been passed on, oldest first; none with a null key
	inputs  nulls[V]
	results nulls[V2]
	out     *forwarder[K, V2]
}

func (c *caller[K, V, V2]) process(lent *rec[K, V]) {
	t, r := c.at.task, new(*lent)
	t.deliverResults(resultsPerSlot * cap(c.slots))
	key := string(encode(c.keys, r.key))
	var previous *call
	if earlier := c.byKey[key]; r.key.ok && len(earlier) > 0 {
		previous = earlier[len(earlier)-1]
		if len(earlier) >= maxCallsPerKey {
			t.awaitCall(earlier[len(earlier)-maxCallsPerKey])
		}
	}
	select {
	case c.slots <- struct{}{}:
	case <-c.ctx.Done():
		must(errCallsCanceled)
	}
	var result callResult[V2]
	own := t.addCall(func() { c.deliver(key, r, result) })
	if r.key.ok {
		c.byKey[key] = append(c.byKey[key], own)
	}
	go func() {
		defer func() { <-c.slots }()
		defer close(own.done)
		if previous != nil {
			<-previous.done
		}
		c.invoke(r, &result)
	}()
}

type callResult[V any] struct {
	value opt[V]
	err   error
	stack string
}

// invoke calls the application's function. It runs outside the task's goroutine.
func (c *caller[K, V, V2]) invoke(r *rec[K, V], result *callResult[V2]) {
	defer func() {
		if cause := recover(); cause != nil {
			result.err, result.stack = fmt.Errorf("panic: %v", cause), string(debug.Stack())
		}
		if c.ctx.Err() != nil { // whatever f has made of that, it says nothing about the record
			result.err = errCallsCanceled
		}
	}()
	if c.ctx.Err() == nil && c.inputs.canShow(r.value) {
		v, err := c.f(c.ctx, r.key.v, r.value.v)
		result.value, result.err = c.results.some(v), err
	}
}

func (c *caller[K, V, V2]) deliver(key string, r *rec[K, V], result callResult[V2]) {
	if r.key.ok {
		c.byKey[key] = c.byKey[key][1:]
		if len(c.byKey[key]) == 0 {
			delete(c.byKey, key)
		}
	}
	if result.err != nil {
		c.at.failed(result.err, processing, result.stack)
		return
	}
	c.out.send(withValue(r, result.value))
}
