package streams

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// changelog writes a store's changes to its changelog topic.
type changelog struct {
	task  *streamTask
	store string
	topic string // "" if the store has no changelog
}

// changelogOf returns the changelog of a store. When the task restores the store, it calls restore for each record in
// the changelog topic.
func (t *streamTask) changelogOf(n *storeNode, restore func(engine.Message) error, rewrite rewriter) changelog {
	if !n.logged {
		return changelog{task: t, store: n.name}
	}
	topic := t.changelog(n)
	t.restores[topic] = restore
	if t.databaseFor(n) != nil {
		t.inDatabase[topic] = true
	}
	if n.changelog != "" {
		return changelog{task: t, store: n.name} // the source topic already contains every change
	}
	t.rewrites[topic] = rewrite
	return changelog{t, n.name, topic}
}

// admit fails the current node if the changelog would reject a row. A store calls it before it changes anything.
func (c changelog) admit(key, value []byte, time int64, headers ...Header) {
	if c.topic != "" {
		c.task.admit(c.topic, sizeOf(key, value, headers), time)
	}
}

// decodeRow is like decode, for a value from the changelog's store.
func decodeRow[T any](c *changelog, s serde.Serde[T], n nulls[T], b []byte) opt[T] {
	if b == nil {
		return opt[T]{}
	}
	v, err := s.Decode(b)
	if err == nil {
		return n.some(v)
	}
	err = streamhook.Advise(fmt.Errorf("decode a row of store %s: %w", c.store, err), "use the serde that wrote it, or "+deploy.ResetAdvice("APP"))
	if !allows(c.task.config.AllowStateChanges, c.store) {
		err = notTheRecord{err}
	}
	panic(nodeError{err, decoding})
}

func (c changelog) write(key, value []byte, time int64, headers ...Header) {
	if c.topic != "" {
		c.task.counts.logged++
		c.task.out.Log(engine.Message{Topic: c.topic, Partition: c.task.config.Partition, Key: key, Value: value, Timestamp: time, Headers: headers})
	}
}
