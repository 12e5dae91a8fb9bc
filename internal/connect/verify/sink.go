package verify

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// sinkPatience is how long a sink that is behind may go without a commit.
const sinkPatience = 5 * time.Minute

// sinkCopy is a table as a sink's table has it.
type sinkCopy struct {
	compared
	sink   *Sink
	rows   debezium.TargetTable
	fields []string // of a debezium.StoredRow
	keys   int
	stable []int // the indexes of the fields that are compared
}

func (r *round) openSinkTable(ctx context.Context, twins []written) (_ *sinkCopy, err error) {
	// A sink's transformations can add a record's place in its topic.
	twins[1].Partition, twins[1].Offset, twins[1].Timestamp = 1, 1, time.Unix(1, 0)
	twins[0].Partition, twins[0].Offset, twins[0].Timestamp = 0, 0, time.Now()
	sample, err := r.sink.Pipeline.Read(twins[0].Record)
	if err != nil {
		return nil, fmt.Errorf("sink %s: %w", r.Sink, err)
	}
	if sample == nil {
		return nil, fmt.Errorf("a transformation of the sink %s drops the table's records", r.Sink)
	}
	c := &sinkCopy{sink: r.sink}
	c.Kind, c.Name, c.project = "table", r.sink.TableOf(sample), c.rowsOf
	if c.rows, err = r.sink.OpenTable(ctx, sample); err != nil {
		return nil, fmt.Errorf("sink %s: %w", r.Sink, err)
	}
	c.fields, c.keys = c.rows.Fields()
	for i := range c.fields {
		c.stable = append(c.stable, i)
	}
	rows, err := c.rowsOf(ctx, twins)
	if err == nil {
		c.stable, err = stableColumns(rows[0], rows[1])
	}
	if err != nil {
		c.rows.Close()
		return nil, fmt.Errorf("sink %s: %w", r.Sink, err)
	}
	c.columns = pick(c.fields, c.stable)
	return c, nil
}

// doubtSinkTable looks for other rows that belong in the sink's table. If that check fails, there is a doubt too.
func (r *round) doubtSinkTable(ctx context.Context, sample written) string {
	place, err := r.sink.Locate(ctx, r.table.Name)
	if err != nil {
		return "the table's database is not known: " + err.Error()
	}
	doubt := r.otherTopics(ctx, r.sink, sample, place)
	others, err := r.task.OtherSinks(r.Sink)
	if err != nil {
		return cmp.Or(doubt, "the other sinks are not known: "+err.Error())
	}
	for _, name := range others {
		other, err := r.task.OpenSink(ctx, name)
		if err != nil {
			return cmp.Or(doubt, fmt.Sprintf("the tables of the sink %s are not known: %v", name, err))
		}
		doubt = cmp.Or(doubt, r.otherTopics(ctx, other, sample, place))
		other.Close()
	}
	return doubt
}

// otherTopics returns a doubt if a sink may write the records of other topics to the table, which is at the given place, or to one that
// shares rows with it. It adds the tables of those topics to the siblings.
func (r *round) otherTopics(ctx context.Context, sink *Sink, sample written, place string) (doubt string) {
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(sink.Topics))) {
		if topic == sample.Topic {
			continue
		}
		table, err := sink.tableFor(topic, sample)
		other := ""
		if err == nil {
			other, err = sink.Locate(ctx, table)
		}
		if err != nil {
			return cmp.Or(doubt, fmt.Sprintf("the table for the topic %s is not known: %v", topic, err))
		}
		if strings.HasPrefix(other, place) || strings.HasPrefix(place, other) {
			doubt = cmp.Or(doubt, "the table also has the records of "+topic)
			r.table.siblings = append(r.table.siblings, r.topic.tablesByTopic[topic]...)
		}
	}
	return doubt
}

// tableFor returns the table to which a sink writes a topic. The sample is a record of another topic, so the sink's
// converters or transformations may refuse it. Routing by the topic's name also works without a value.
func (s *Sink) tableFor(topic string, sample written) (string, error) {
	probe := *sample.Record
	probe.Topic = topic
	routed, err := s.Pipeline.Read(&probe)
	if err != nil || routed == nil {
		routed, err = s.Pipeline.Transform(&connect.Record{Topic: topic, Origin: topic, Partition: &probe.Partition, Offset: &probe.Offset})
	}
	if err != nil {
		return "", err
	}
	if routed == nil {
		routed = &connect.Record{Topic: topic}
	}
	return s.TableOf(routed), nil
}

func (c *sinkCopy) rowsOf(ctx context.Context, records []written) ([]row, error) {
	var received []*connect.Record
	var indexes []int
	for i, r := range records {
		if r.Record == nil {
			continue
		}
		converted, err := c.sink.Pipeline.Read(r.Record)
		if err != nil {
			return nil, fmt.Errorf("the sink cannot read the source's records: %w", err)
		}
		if converted == nil {
			continue
		}
		if table := c.sink.TableOf(converted); table != c.Name {
			return nil, fmt.Errorf("the rows go to several tables, such as %s and %s, so they cannot be compared", c.Name, table)
		}
		received, indexes = append(received, converted), append(indexes, i)
	}
	stored, err := c.rows.Render(ctx, received)
	if err != nil {
		return nil, fmt.Errorf("convert rows for the table %s: %w", c.Name, err)
	}
	rows := make([]row, len(records))
	for i, s := range stored {
		if s.Values == nil {
			continue
		}
		if slices.ContainsFunc(s.Values[:c.keys], func(v debezium.StoredValue) bool { return v.Unwritable }) {
			c.doubt = cmp.Or(c.doubt, "its key columns cannot hold all keys as they are")
		}
		rows[indexes[i]] = c.rowOf(s)
	}
	return rows, nil
}

func (c *sinkCopy) keyOf(s debezium.StoredRow) key {
	parts := make([]part, c.keys)
	for i := range parts {
		parts[i] = part{c.fields[i], s.Values[i].Text}
		if s.Values[i].Null {
			parts[i].text = string(appendText(nil, nil))
		}
	}
	return keyOfParts(parts)
}

func (c *sinkCopy) rowOf(s debezium.StoredRow) row {
	result := row{key: c.keyOf(s)}
	if s.Deleted {
		return result
	}
	if at := slices.Index(c.fields, deletedField); at >= 0 && slices.Contains([]string{"true", "1"}, strings.ToLower(s.Values[at].Text)) {
		return result
	}
	result.cells = make(cells, len(c.stable))
	for i, at := range c.stable {
		switch v := s.Values[at]; {
		case v.Unsent:
			result.cells[i] = unsent
		case v.Unwritable:
			result.cells[i] = unwritable
		case v.Null:
			result.cells[i] = null
		default:
			result.cells[i] = cellOf([]byte(v.Text))
		}
	}
	return result
}

// awaitSink waits until the sink has committed the given offsets of the topic.
func (r *round) awaitSink(ctx context.Context, ends map[int32]int64) error {
	brokers := admin.New(r.brokers, brokerTimeout)
	least, advanced := int64(-1), time.Now()
	pauses := backoff.New(pollInterval, time.Second)
	for {
		committed, err := brokers.Groups.Committed(ctx, r.sink.Group)
		if err != nil {
			return fmt.Errorf("read the offsets of the sink %s: %w", r.Sink, err)
		}
		behind := int64(0)
		for partition, end := range ends {
			behind += max(end-committed[admin.TopicPartition{Topic: r.topic.Name, Partition: partition}], 0)
		}
		if behind == 0 {
			return nil
		}
		if behind != least {
			least, advanced = behind, time.Now()
		}
		halted, err := r.sink.Halted()
		if err != nil {
			return err
		}
		if time.Since(advanced) > sinkPatience {
			halted = cmp.Or(halted, "makes no progress")
		}
		if halted != "" {
			return fmt.Errorf(`the sink %s is behind, and %s; see "gregor connector status %[1]s"`, r.Sink, halted)
		}
		r.report("waiting for %s, whose lag is %d", r.Sink, behind)
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

func (r *round) readSink(ctx context.Context) error {
	const reportEvery = 4096
	c, rows := r.table, int64(0)
	var buffer []byte
	err := c.rows.Scan(ctx, func(s debezium.StoredRow) error {
		if rows%reportEvery == 0 {
			r.report("reading the sink's table, %d rows", rows)
		}
		rows++
		found := c.rowOf(s)
		e := entry{origin: fromCopy, cells: found.cells}
		buffer = e.append(buffer[:0])
		return c.found.add(found.key, buffer)
	})
	if err != nil {
		return fmt.Errorf("read the table %s of the sink %s: %w", c.Name, r.Sink, err)
	}
	return nil
}
