package registry

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Rules say which keys and values a topic accepts.
type Rules struct {
	Topic      string
	Key, Value *schema.Strategy // nil if the topic accepts any bytes
}

// checker validates the schema IDs in records on behalf of brokers. A broker must not wait for the registry, so the
// checker only uses what this registry has in memory. If that is not enough to decide, the producer has to retry while
// the checker catches up in the background.
type checker struct {
	registry *Registry
	rejects  atomic.Int64

	mu sync.Mutex // guards the fields below
	// asked holds the IDs that this registry did not know, each with the time when it was first looked up. An ID counts
	// as unknown if the registry still does not have it after reading all schemas that were registered before that
	// time.
	asked    map[int]time.Time
	read     time.Time       // when the last complete read of the topic began
	names    map[guid]string // the names of the types that schemas describe
	learning bool
}

const (
	// maxLearned limits the size of the asked and names maps. A full map is cleared.
	maxLearned = 10_000
	// unknownTime is how long an ID counts as unknown before the checker looks for it again.
	unknownTime = 10 * time.Second
)

// Checker returns a function that checks the records of a topic, for use as a record.Check. The function does not
// block.
func (g *Registry) Checker(r Rules) func(key, value []byte) (reason string, undecided bool) {
	return func(key, value []byte) (string, bool) {
		reason, undecided := "", false
		if r.Key != nil {
			reason, undecided = g.checker.check(r.Topic, true, *r.Key, key)
		}
		if r.Value != nil && reason == "" {
			var later bool
			reason, later = g.checker.check(r.Topic, false, *r.Value, value)
			undecided = undecided || later
		}
		return reason, undecided
	}
}

// CountReject counts a record that has failed a check. The checker cannot do the counting itself: a record that becomes
// a dead letter is checked twice, and would be counted twice.
func (g *Registry) CountReject() { g.checker.rejects.Add(1) }

// Counts returns the number of schema versions and the number of records that have failed a check. The number of
// versions is -1 until the registry is first used, because the registry does not read its topic before then.
func (g *Registry) Counts() (versions int, rejects int64) {
	if versions = -1; g.log().current().complete {
		versions = g.log().current().subjects.Len()
	}
	return versions, g.checker.rejects.Load()
}

// check checks a key or value. Null is always valid.
func (c *checker) check(topic string, isKey bool, strategy schema.Strategy, data []byte) (reason string, undecided bool) {
	if data == nil {
		return "", false
	}
	part := "value"
	if isKey {
		part = "key"
	}
	id, _, ok := schema.CutID(data)
	if !ok {
		return fmt.Sprintf("the %s does not begin with a schema ID: the producer must use a Schema Registry serializer", part), false
	}
	valid, unnamed := false, []*version(nil)
	c.registry.log().current().withID(defaultContext, id, func(v *version) bool {
		if v.Deleted {
			return true
		}
		name, known := "", strategy == schema.TopicName
		if !known {
			name, known = c.name(v.guid)
		}
		if !known {
			unnamed = append(unnamed, v)
			return true
		}
		valid = v.Subject == strategy.Subject(topic, isKey, name)
		return !valid
	})
	switch {
	case valid:
		return "", false
	case len(unnamed) > 0 || !c.unknown(id):
		c.learn(unnamed)
		return "", true
	}
	return fmt.Sprintf("the %s has schema ID %d, which is not registered for topic %s (%s)", part, id, topic, strategy), false
}

func (c *checker) name(g guid) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name, known := c.names[g]
	return name, known
}

// unknown reports whether the registry definitely does not have an ID. The first call for an ID returns false and
// records the time. Later calls return true once the registry has caught up to that time. After unknownTime, the next
// call is treated like a first call again, because the ID may have been assigned in the meantime.
func (c *checker) unknown(id int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if first, asked := c.asked[id]; asked && time.Since(first) < unknownTime {
		return c.read.After(first)
	}
	if c.asked == nil || len(c.asked) >= maxLearned {
		c.asked = map[int]time.Time{}
	}
	c.asked[id] = time.Now()
	return false
}

// learn starts a goroutine, unless the previous one is still running. The goroutine reads new schemas, and finds the
// names of the types that the given schemas describe.
func (c *checker) learn(unnamed []*version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.learning {
		return
	}
	c.learning = true
	go func() {
		ctx, cancel := context.WithTimeout(c.registry.log().closed, 2*timeout)
		defer cancel()
		names := map[guid]string{}
		for _, v := range unnamed {
			if name := c.registry.typeName(ctx, v); ctx.Err() == nil { // otherwise, the failure may be temporary
				names[v.guid] = name
			}
		}
		began := time.Now()
		_, err := c.registry.log().sync(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.learning = false; err == nil {
			c.read = began
		}
		if c.names == nil || len(c.names) >= maxLearned {
			c.names = map[guid]string{}
		}
		maps.Copy(c.names, names)
	}()
}

// typeName returns the name of the type that a schema describes, or "".
func (g *Registry) typeName(ctx context.Context, v *version) string {
	c := &call{registry: g, ctx: ctx, state: g.log().current(), context: defaultContext}
	defer c.release()
	parsed, err := c.parse(v)
	if err != nil {
		return ""
	}
	return parsed.TypeName()
}
