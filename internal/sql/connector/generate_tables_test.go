package connector_test

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The rows of these tables are deleted and come back, and all their columns but id change.
const (
	plainKeys   = "items"  // id repeats the key; the topic is really compacted
	objectKeys  = "parts"  // id is one of the key's two fields
	declaredKey = "prices" // id is declared
	keylessRows = "states" // id is declared, and a row's records are in any partition
)

var changingTables = []string{plainKeys, objectKeys, declaredKey, keylessRows}

const (
	rowsPerTable = 16
	// firstChanges precede all queries.
	firstChanges = 120
)

// change returns a record of one of the changingTables.
func (g generator) change(topic string, at time.Time) kgo.Record {
	id := g.IntN(rowsPerTable)
	r := kgo.Record{Topic: topic, Partition: int32(id % 3), Key: fmt.Append(nil, id), Timestamp: at}
	switch topic {
	case objectKeys:
		r.Key = fmt.Appendf(nil, `{"id":%d,"site":"%c"}`, id/2, 'a'+id%2)
		id /= 2
	case keylessRows:
		r.Key, r.Partition = nil, g.skewed(3)
	}
	if isDeletion := r.Key != nil && g.IntN(5) == 0; !isDeletion {
		r.Value = fmt.Appendf(nil, `{"id":%d,"t":"%s",%s}`, id, at.Format(time.RFC3339), g.fields(g.IntN(6)))
	}
	return r
}

// history returns the firstChanges.
func (g generator) history() (all []kgo.Record) {
	for i := range firstChanges {
		all = append(all, g.change(changingTables[i%len(changingTables)], g.start.Add(time.Duration(i-firstChanges)*time.Minute)))
	}
	return all
}

// withChanges adds some to each third step.
func (g generator) withChanges(steps [][]kgo.Record) [][]kgo.Record {
	for i := 5; i < len(steps); i += 3 {
		if steps[i][0].Topic != "rates" {
			steps[i] = append(steps[i], g.change(g.pick(changingTables...), g.start.Add(time.Duration(i)*5*time.Minute)))
		}
	}
	return steps
}
