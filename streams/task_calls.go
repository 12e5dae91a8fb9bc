package streams

import (
	"errors"
	"slices"
)

// Only the application's function of MapValuesConcurrently runs on other goroutines. The task keeps the calls in a queue,
// in the order of their records, and passes on the results from its head. Two rules make the results those of a task that
// calls the function itself:
//
//   - A commit empties the queue first. An offset is therefore never committed ahead of its result.
//   - So does a record that could overtake the queue: one that reaches a node after the calls by another way, or that
//     uses a store of such a node. For example, a table is not updated before the earlier records have been joined with it.

var errCallsCanceled = notTheRecord{errors.New("the app stopped before a concurrent call had returned")}

// call is a call whose result has not been passed on.
type call struct {
	done    chan struct{} // closed when the function has returned
	context recordContext
	deliver func()
}

func (c *call) isDone() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// addCall queues a call for the current record.
func (t *streamTask) addCall(deliver func()) *call {
	c := &call{done: make(chan struct{}), context: t.recordContext, deliver: deliver}
	t.calls = append(t.calls, c)
	return c
}

func (t *streamTask) awaitCall(c *call) {
	select {
	case <-c.done:
	case <-t.config.lifetime.Done():
		must(errCallsCanceled)
	}
}

// deliverResults passes on the results at the head of the queue. It waits until at most "keep" calls are left.
func (t *streamTask) deliverResults(keep int) {
	if len(t.calls) == 0 || t.delivering {
		return
	}
	current := t.recordContext
	t.delivering = true
	defer func() { t.recordContext, t.delivering = current, false }()
	for len(t.calls) > keep || len(t.calls) > 0 && t.calls[0].isDone() {
		c := t.calls[0]
		t.awaitCall(c)
		t.calls[0] = nil
		t.calls = t.calls[1:]
		t.recordContext = c.context
		c.deliver()
	}
}

func (t *streamTask) finishCalls() { t.deliverResults(0) }

// markCallOrder sets followsCalls and meetsResults. Each node comes after its parents.
func markCallOrder(nodes []*node) {
	laterStores := map[string]bool{}
	for _, n := range nodes {
		n.meetsResults = slices.ContainsFunc(n.parents, func(p *node) bool { return p.followsCalls })
		n.followsCalls = n.concurrent || n.meetsResults
		for _, name := range n.stores {
			laterStores[name] = laterStores[name] || n.followsCalls
		}
	}
	for _, n := range nodes {
		n.meetsResults = n.meetsResults || slices.ContainsFunc(n.stores, func(name string) bool { return laterStores[name] })
	}
}
