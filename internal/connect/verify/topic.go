package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
)

const (
	// brokerTimeout limits each request, and the wait for an open transaction.
	brokerTimeout = time.Minute
	pollInterval  = 50 * time.Millisecond

	// writerHeader has the topic.prefix of the connector that has written a record.
	writerHeader = "__debezium.context.connectorLogicalName"
	// deletedField marks a deletion in the rows of ExtractNewRecordState.
	deletedField = "__deleted"
)

// topicCopy is a table as its topic has it: the last row of each key.
type topicCopy struct {
	compared
	unsent   debezium.Placeholder
	writer   []byte // the value of writerHeader in the source's own records
	database any    // their source.db, if they have one

	tablesByTopic map[string][]string // the source's other tables
	sharing       string              // a doubt that comes from other writers

	partitions  uint32 // those that the source uses
	compacted   bool
	trimmed     bool            // the topic's first records are gone
	truncations map[int32]entry // the last one in each partition
}

// openTopic returns the copy for the topic of a row's twins. tables are all that the source follows.
func (r *round) openTopic(twins []written, tables []string) (*topicCopy, error) {
	first := twins[0].Record
	switch {
	case first == nil:
		return nil, errors.New("a transformation drops the table's records")
	case first.Key == nil:
		return nil, errors.New("a transformation removes the key of the table's records, so they cannot be compared")
	case twins[1].Record == nil || twins[1].Topic != first.Topic:
		return nil, errUnrepeatable
	}
	c := &topicCopy{unsent: debezium.PlaceholderOf(r.task.Config), writer: header(first, writerHeader)}
	c.Kind, c.Name, c.truncations = "topic", first.Topic, map[int32]entry{}
	c.project = func(_ context.Context, records []written) ([]row, error) { return c.rowsOf(r.pipeline, records) }
	decoded, err := r.pipeline.Decode(first.Topic, first.Key, first.Value)
	if err != nil {
		return nil, err
	}
	fields, _ := stateOf(decoded.Value)
	for _, f := range fields {
		c.columns, c.defaults = append(c.columns, f.name), append(c.defaults, null)
		if f.schema != nil {
			filling, _ := debezium.Filling(f.schema) // without it, the older rows count as different
			c.defaults[len(c.defaults)-1] = c.cellOf(filling)
		}
	}
	rows, err := c.rowsOf(r.pipeline, twins)
	if err != nil {
		return nil, err
	}
	stable, err := stableColumns(rows[0], rows[1])
	if err != nil {
		return nil, err
	}
	c.columns, c.defaults = pick(c.columns, stable), pick(c.defaults, stable)
	c.database = databaseOf(decoded.Value)
	r.findOtherTables(c, tables)
	if skipped := r.task.Config["skipped.operations"]; strings.Contains(skipped, "d") {
		c.doubt = "skipped.operations leaves out deletions"
	}
	writers, err := r.task.OtherWriters(c.Name)
	if len(writers) > 0 {
		c.share("the topic also has the records of the connector " + writers[0])
	}
	return c, err
}

// share notes that other writers may own keys in the topic.
func (c *topicCopy) share(reason string) { c.doubt, c.sharing = reason, reason }

// isSameSpelling reports whether readers take the records of a key with two results of spellingOf in order.
func (c *topicCopy) isSameSpelling(a, b uint32) bool {
	return a == b || !c.compacted && a%c.partitions == b%c.partitions
}

// findOtherTables notes where the records of the other tables go. It sets a doubt if some may go to this topic.
func (r *round) findOtherTables(c *topicCopy, tables []string) {
	c.tablesByTopic = map[string][]string{}
	for _, other := range tables {
		if other == r.Table {
			continue
		}
		probe := r.sample
		probe.Topic = debezium.TopicOf(r.task.Config, other)
		routed, err := r.pipeline.Transform(&probe)
		if err != nil {
			c.share(cmp.Or(c.doubt, fmt.Sprintf("the topic of the table %s is not known", other)))
		} else if routed != nil {
			c.tablesByTopic[routed.Topic] = append(c.tablesByTopic[routed.Topic], other)
		}
	}
	if c.siblings = c.tablesByTopic[c.Name]; c.siblings != nil {
		c.share("the topic also has the rows of " + c.siblings[0])
	}
}

func header(r *kgo.Record, name string) []byte {
	if at := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == name }); at >= 0 {
		return r.Headers[at].Value
	}
	return nil
}

// stateOf returns the fields of the row that a record's value leaves, or nil if it leaves none. It also returns the operation
// if the value is a change record. Without a schema, only its fields show that.
func stateOf(value any) (fields []field, operation any) {
	if value == nil {
		return nil, nil
	}
	fields, hasFields := fieldsOf(value)
	if !hasFields {
		return []field{{name: "value", value: value}}, nil
	}
	at := func(name string) int { return slices.IndexFunc(fields, func(f field) bool { return f.name == name }) }
	if after, op := at("after"), at("op"); after >= 0 && op >= 0 && at("source") >= 0 {
		row, _ := fieldsOf(fields[after].value)
		return row, fields[op].value
	}
	if deleted := at(deletedField); deleted >= 0 && fmt.Sprint(fields[deleted].value) == "true" {
		return nil, nil
	}
	return fields, nil
}

// databaseOf returns source.db of a change record, or nil.
func databaseOf(value any) any {
	for _, name := range []string{"source", "db"} {
		switch v := value.(type) {
		case *connect.Struct:
			value = v.Get(name)
		case map[string]any:
			value = v[name]
		default:
			return nil
		}
	}
	if _, isText := value.(string); !isText {
		return nil
	}
	return value
}

func (c *topicCopy) cellOf(value any) cell {
	switch {
	case value == nil:
		return null
	case c.unsent.Is(value):
		return unsent
	}
	var buffer [64]byte
	return cellOf(appendText(buffer[:0], value))
}

func (c *topicCopy) cellsOf(fields []field) cells {
	if fields == nil {
		return nil
	}
	row := slices.Repeat(cells{absent}, len(c.columns))
	for i, f := range fields {
		if i >= len(c.columns) || c.columns[i] != f.name {
			i = slices.Index(c.columns, f.name)
		}
		if i >= 0 {
			row[i] = c.cellOf(f.value)
		}
	}
	return row
}

func (c *topicCopy) rowsOf(p Pipeline, records []written) ([]row, error) {
	rows := make([]row, len(records))
	for i, r := range records {
		if r.Record == nil || r.Key == nil {
			continue
		}
		if r.Topic != c.Name {
			return nil, fmt.Errorf("the table's rows go to several topics, such as %s and %s, so they cannot be compared", c.Name, r.Topic)
		}
		decoded, err := p.Decode(r.Topic, r.Key, r.Value)
		if err != nil {
			return nil, err
		}
		fields, _ := stateOf(decoded.Value)
		rows[i] = row{keyOf(decoded.Key), c.cellsOf(fields)}
	}
	return rows, nil
}

// topicReader reads the committed records of a topic.
type topicReader struct {
	*topicCopy
	pipeline Pipeline
	source   *browse.Source
	id       string
	ranges   []admin.Range
	ends     map[int32]int64 // the offset after each partition's last record
	// keep gets each record that has a key, with its decoded value.
	keep func(k key, e *entry, r *kgo.Record, value any) error

	keyless int64 // records without a key that can be read
	foreign bool  // another connector has written records
}

// readTopic returns the offset after the last record of each partition that has any.
func (r *round) readTopic(ctx context.Context) (ends map[int32]int64, err error) {
	reader, err := r.newTopicReader(ctx)
	if reader == nil {
		return nil, err
	}
	var buffer []byte
	reader.keep = func(k key, e *entry, _ *kgo.Record, _ any) error {
		buffer = e.append(buffer[:0])
		return r.topic.found.add(k, buffer)
	}
	reader.skipTo(host.SnapshotStart{})
	if err := reader.read(ctx); err != nil {
		return nil, err
	}
	return reader.ends, r.listErasures(ctx)
}

// newTopicReader returns nil if the topic does not exist.
func (r *round) newTopicReader(ctx context.Context) (*topicReader, error) {
	r.report("reading the topic")
	brokers := admin.New(r.brokers, brokerTimeout)
	topics, err := brokers.FreshTopics(ctx, r.topic.Name)
	if _, absent := errors.AsType[*admin.NotFoundError](err); absent {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	partitions, err := browse.ChoosePartitions(topics[0], nil)
	if err != nil {
		return nil, err
	}
	ranges, err := brokers.Ranges(ctx, partitions, admin.Position{Kind: admin.Earliest}, nil, false)
	if err != nil {
		return nil, err
	}
	configs, err := brokers.Configs(ctx, admin.TopicResource(r.topic.Name))
	if err != nil {
		return nil, err
	}
	for _, c := range configs {
		r.topic.compacted = r.topic.compacted || c.Key == "cleanup.policy" && c.Value != nil && strings.Contains(*c.Value, "compact")
	}
	r.topic.partitions = uint32(cmp.Or(r.task.Partitions(r.Table, topics[0].ID), len(partitions)))
	reader := &topicReader{topicCopy: r.topic, id: topics[0].ID, ranges: ranges, ends: map[int32]int64{}}
	reader.source = browse.NewSource(r.brokers, topics[0], brokerTimeout)
	if reader.pipeline, err = r.task.NewPipeline(); err != nil {
		return nil, err
	}
	reader.source.Gap = func(follow.Event) error {
		r.topic.trimmed = true
		return nil
	}
	reader.source.Fetched = func() error {
		r.report("reading the topic, offset %d of %d", reader.source.Read, browse.Length(ranges))
		return nil
	}
	return reader, nil
}

// skipTo leaves out the records before a place, if that is in this topic. It notes whether later ones are gone.
func (t *topicReader) skipTo(start host.SnapshotStart) {
	if start.TopicID != t.id {
		start.Ends = nil
	}
	for i, part := range t.ranges {
		t.trimmed = t.trimmed || part.From > start.Ends[part.Partition]
		t.ranges[i].From = max(part.From, start.Ends[part.Partition])
	}
}

// end returns the place at which the reader stops.
func (t *topicReader) end() host.SnapshotStart {
	end := host.SnapshotStart{TopicID: t.id, Ends: map[int32]int64{}}
	for _, part := range t.ranges {
		end.Ends[part.Partition] = part.To
	}
	return end
}

func (t *topicReader) read(ctx context.Context) error {
	for _, part := range t.ranges {
		if err := t.readRange(ctx, part); err != nil {
			return err
		}
	}
	t.addFindings()
	return nil
}

func (t *topicReader) addFindings() {
	if t.keyless > 0 {
		t.Undecided += t.keyless
		t.note("some records have no key that key.converter can read; delete the topic, and repair it")
	}
	if t.foreign {
		t.share(cmp.Or(t.sharing, "the topic also has records from another database, or with another topic.prefix"))
	}
}

// readRange reads a partition. It waits at an open transaction: even one that has ended gets its marker a moment later.
func (t *topicReader) readRange(ctx context.Context, part admin.Range) error {
	var deadline time.Time
	for from := part.From; ; {
		open := int64(-1)
		err := t.source.Scan(ctx, part.Partition, from, part.To, func(r *browse.Record) error {
			switch r.Transaction {
			case browse.Aborted:
				return nil
			case browse.Open:
				open = r.Offset
				return browse.ErrStop
			}
			return t.add(r)
		})
		if err != nil || open < 0 {
			return err
		}
		if open > from || deadline.IsZero() {
			from, deadline = open, time.Now().Add(brokerTimeout)
		}
		if time.Now().After(deadline) {
			return fmt.Errorf(`a transaction stays open at offset %d of %s, partition %d; see "gregor txn list"`, open, t.Name, part.Partition)
		}
		time.Sleep(pollInterval)
	}
}

func (t *topicReader) add(stored *browse.Record) error {
	r, err := stored.Kafka(t.Name)
	if err != nil {
		return err
	}
	t.ends[r.Partition] = r.Offset + 1
	if writer := header(r, writerHeader); writer != nil && !bytes.Equal(writer, t.writer) {
		t.foreign = true
	}
	e := entry{origin: fromCopy, partition: r.Partition, offset: r.Offset, time: r.Timestamp.UnixMilli()}
	decoded, err := t.pipeline.Decode(t.Name, r.Key, r.Value)
	if err != nil && !isTemporary(err) {
		e.cells = slices.Repeat(cells{unreadable}, len(t.columns))
		decoded, err = t.pipeline.Decode(t.Name, r.Key, nil)
	}
	if isTemporary(err) {
		return err
	}
	if err != nil {
		t.keyless++
		return nil
	}
	fields, operation := stateOf(decoded.Value)
	if operation != nil && databaseOf(decoded.Value) != t.database {
		t.foreign = true
	}
	switch {
	case operation == "t":
		t.truncations[r.Partition] = e
		return nil
	case decoded.Key == nil:
		t.keyless++
		return nil
	case e.cells == nil:
		e.cells = t.cellsOf(fields)
	}
	e.spelling = spellingOf(r.Key)
	return t.keep(keyOf(decoded.Key), &e, r, decoded.Value)
}

func isTemporary(err error) bool {
	_, temporary := errors.AsType[*connect.RetryError](err)
	return temporary
}

// isTruncated reports whether a truncation has followed a record. Across partitions, only their times can tell.
func (c *topicCopy) isTruncated(e *entry) bool {
	for partition, truncation := range c.truncations {
		if partition == e.partition && e.offset < truncation.offset || partition != e.partition && e.time < truncation.time {
			return true
		}
	}
	return false
}
