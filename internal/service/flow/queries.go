package flow

import (
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// A continuous query is a connector, a stream application and a group at once. It has one box, with the connector's id.

// addQueries must come before the applications and the topics, which leave out what it has claimed.
func (b *builder) addQueries() {
	for _, c := range b.queries() {
		box := b.add(Box{ID: connectorID(c.Name), Kind: Query, Name: c.Name, Detail: connectorDetail(c)})
		for _, application := range c.Query.Applications() {
			b.groups[application] = box.ID
			for _, t := range b.snapshot.Topics {
				if strings.HasPrefix(t.Name, application+"-") {
					b.topics[t.Name] = box.ID
					box.Folded = append(box.Folded, t.Name)
				}
			}
		}
	}
}

// addDeclaredByQueries draws what the statements name, so a query that has never run has its arrows too.
func (b *builder) addDeclaredByQueries() {
	for _, c := range b.queries() {
		id := connectorID(c.Name)
		for _, topic := range c.Query.Inputs {
			b.arrow(b.topics[topic], id)
		}
		for _, topic := range c.Writes {
			b.arrow(id, b.topics[topic])
		}
		b.deadLetters(id, c.DeadLetters)
	}
}

func (b *builder) queries() (queries []diagnose.Connector) {
	for _, c := range b.snapshot.Connectors {
		if c.Query != nil {
			queries = append(queries, c)
		}
	}
	return queries
}
