package mongodb

// A database's name has no dot, so the default topics are distinct. With another separator, a_b.c and a.b_c can collide. Such a
// source keeps a ledger of the collections that it has written; see package tabletopic. Older versions kept none, so any
// collection may have records in the topics that they have used.

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
)

// collisions keeps collections out of each other's topics.
type collisions struct {
	tabletopic.Set
	topics    *topics
	written   *debezium.Ledger[string] // the routed topic, by collection
	inherited *debezium.Ledger[bool]   // by routed topic
	admitted  map[collection]bool
}

// newCollisions returns nil if the source's topics cannot collide.
func (s *source) newCollisions(positions func(map[string]any) map[string]any, hasRun bool) *collisions {
	if s.config["database"] != "" || s.topics.separator == "." && len(s.topics.expressions) == 0 {
		return nil
	}
	c := &collisions{topics: s.topics, admitted: map[collection]bool{}}
	c.Set = tabletopic.Set{Host: s.host, Config: s.config, MapOption: "topic.namespace.map",
		Recopy: "reset the offsets to copy them again with startup.mode=copy_existing"}
	c.written = debezium.OpenOtherLedger[string]("topics", s.config, positions)
	c.inherited = debezium.OpenOtherLedger[bool]("inherited", s.config, positions)
	if c.inherited.IsNew && hasRun {
		for _, topic := range s.host.UsedTopics {
			c.inherited.Set(topic, true)
		}
	}
	var written []tabletopic.Table
	for _, name := range c.written.Tables() {
		var n collection
		n.database, n.name, _ = strings.Cut(name, ".")
		if t := c.describe(n); t.IsWritten && !t.IsMapped {
			written = append(written, t)
		}
	}
	c.Add(written...)
	return c
}

func (c *collisions) describe(n collection) tabletopic.Table {
	t := tabletopic.Table{Name: n.String(), Topic: c.topics.of(n.database, n.name), IsMapped: c.topics.isChosen(n)}
	t.Stem = c.topics.mapped(n.database, n.name)
	last, _ := c.written.Get(t.Name)
	t.IsWritten = last == c.Host.Route(t.Topic)
	return t
}

// admit returns an error if a record would be its collection's first in the topic of another.
func (c *collisions) admit(n collection) error {
	if c == nil || n.name == "" || c.admitted[n] {
		return nil
	}
	if t := c.describe(n); !t.IsMapped {
		routed := c.Host.Route(t.Topic)
		if isInherited, _ := c.inherited.Get(routed); !isInherited && c.Collides(t) {
			return mistake{c.Refuse(t)}
		}
		t.IsWritten = true
		c.Add(t)
		c.written.Set(t.Name, routed)
	}
	c.admitted[n] = true
	return nil
}

// records returns the records that store the changes of the ledgers.
func (c *collisions) records() []connect.SourceRecord {
	return append(c.written.Records(), c.inherited.Records()...)
}

// isChosen reports whether topic.namespace.map leaves the database or the collection out of a topic's name, and so asks for sharing.
func (t *topics) isChosen(n collection) bool {
	if t.names[n.String()] != "" || t.names[n.database] != "" {
		return true
	}
	for _, e := range t.expressions {
		if e.topic != "" && e.collections.MatchString(n.String()) {
			hasCollection := strings.Contains(e.topic, "{coll") || strings.Contains(e.topic, "{sep_coll")
			return !hasCollection || !strings.Contains(e.topic, "{db}")
		}
	}
	return t.names["*"] != ""
}
