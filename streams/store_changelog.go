package streams

import (
	"github.com/gregorhq/gregor/streams/internal/engine"
)

// changelog writes a store's changes to its changelog topic.
type changelog struct {
	task  *streamTask
	topic string // "" if the store has no changelog
}

// changelogOf returns the changelog of a store. When the task restores the store, it calls restore for each record in
// the changelog topic.
func (t *streamTask) changelogOf(n *storeNode, restore func(engine.Message) error) changelog {
	if !n.logged {
		return changelog{task: t}
	}
	topic := t.changelog(n)
	t.restores[topic] = restore
	if t.databaseFor(n) != nil {
		t.inDatabase[topic] = true
	}
	if n.changelog != "" {
		return changelog{task: t} // the source topic already contains every change
	}
	return changelog{t, topic}
}

func (c changelog) write(key, value []byte, time int64, headers ...Header) {
	if c.topic != "" {
		c.task.counts.logged++
		c.task.out.Log(engine.Message{Topic: c.topic, Partition: c.task.config.Partition, Key: key, Value: value, Timestamp: time, Headers: headers})
	}
}
