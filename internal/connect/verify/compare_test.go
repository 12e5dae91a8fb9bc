package verify

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func TestVerdictsOnHistories(t *testing.T) {
	const a, b, c = firstHash, firstHash + 1, firstHash + 2
	in := func(from origin, row ...cell) entry { return entry{origin: from, cells: row} }
	record := func(partition int32, time int64, row ...cell) entry {
		return entry{origin: fromCopy, partition: partition, offset: time, time: time, cells: row}
	}
	for name, test := range map[string]struct {
		entries     []entry
		topic, sink Kind
	}{
		"changed during the scan": {[]entry{record(0, 1, b, a), in(fromTable, a, a), in(fromChange, b, unsent)}, "", ""},
		"behind the scan":         {[]entry{record(0, 1, a, a), in(fromTable, a, a), in(fromChange, b, a)}, Different, Different},
		"changed after the scan":  {[]entry{record(0, 1, a, a), in(fromTable, a, a), in(fromLater, b, a)}, "", ""},
		"between later changes":   {[]entry{record(0, 1, b, a), in(fromTable, a, a), in(fromLater, b, a), in(fromLater)}, "", ""},
		"deleted during the scan": {[]entry{record(0, 1, a, a), in(fromTable, a, a), in(fromChange)}, Extra, Extra},
		"inserted after the scan": {[]entry{in(fromLater, a, a)}, "", ""},
		"wrong and partly healed": {[]entry{record(0, 1, a, c), in(fromTable, a, a), in(fromLater, b, unsent)}, Different, Different},
		"never sent in full":      {[]entry{record(0, 1, a, b), in(fromChange, a, unsent)}, Undecided, Undecided},
		"older than a column":     {[]entry{record(0, 1, a, absent), in(fromTable, a, null)}, "", ""},
		"lacks a new value":       {[]entry{record(0, 1, a, absent), in(fromTable, a, b)}, Different, Different},
		"in its old partition":    {[]entry{record(1, 1, a, a), in(fromTable, a, a)}, Undecided, ""},
		"only in the table":       {[]entry{in(fromTable, a, null)}, Missing, Missing},
		"twice in the copy":       {[]entry{record(0, 2, b, b), record(1, 1, a, a), in(fromTable, b, b)}, Undecided, Different},
	} {
		columns := compared{columns: []string{"x", "y"}, defaults: cells{null, c}}
		r := &round{job: &job{}, topic: &topicCopy{compared: columns, partitions: 2}, table: &sinkCopy{compared: columns}}
		var inTopic, inSink history
		for _, e := range test.entries {
			r.addToTopicHistory(&inTopic, parseEntry(e.append(nil)))
			r.addToSinkHistory(&inSink, parseEntry(e.append(nil)))
		}
		topic, _ := r.judgeTopic(&inTopic)
		sink, _ := r.judgeSink(&inSink)
		if topic != test.topic || sink != test.sink {
			t.Errorf("%s: the topic is %q and the sink %q, instead of %q and %q", name, topic, sink, test.topic, test.sink)
		}
	}
}

func TestKeysAreRestoredFromTheirTexts(t *testing.T) {
	price, _ := connect.ParseDecimal("-1.50")
	for _, test := range []struct {
		schema *connect.Schema
		value  any
		text   string // as a database prints it
	}{
		{debezium.DecimalSchema(5, 2), price, "-1.5"},
		{&connect.Schema{Type: connect.TypeBytes}, []byte{0, 255}, `\x00ff`},
		{&connect.Schema{Type: connect.TypeBoolean}, true, "1"},
		{debezium.Named(connect.TypeInt32, "time.Date"), int32(-1), "1969-12-31"},
		{debezium.Named(connect.TypeInt64, "time.MicroTime"), int64(3_600_000_001), "01:00:00.000001"},
		{debezium.Named(connect.TypeInt64, "time.Timestamp"), int64(-1), "1969-12-31 23:59:59.999"},
		{debezium.Named(connect.TypeString, "time.ZonedTimestamp"), "2024-01-01T11:00:00.000000Z", "2024-01-01 12:00:00+01"},
	} {
		schema := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "k", Schema: test.schema}}}
		want := keyOf(connect.NewStruct(schema).Set("k", test.value))
		restores := func(k key, s spelling) bool {
			restored := restoreKey(schema, k, s)
			return restored != nil && keyOf(restored) == want
		}
		printed := keyOfParts([]part{{"renamed", test.text}})
		if !restores(want, asInRecords) || !restores(printed, asInRecords) && !restores(printed, asInDatabases) {
			t.Errorf("%s is not restored from itself and from %s", want, printed)
		}
	}
}
