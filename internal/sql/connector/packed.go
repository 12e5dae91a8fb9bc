package connector

// A packed row has the number of its layout, the values of that layout's columns, and the origin; see continuous.Layout.

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/groups"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams/serde"
)

var errCorruptRow = fmt.Errorf("a row of an internal topic: %w", value.ErrCorrupt)

// packer moves the rows of one layout out of a flow and into it.
type packer struct {
	*flow
	layout *continuous.Layout
	spare  spareRow
	recall *recall // nil until a row lacks a column
}

// pack returns a row that is valid until the next call. One that is gone has no values.
func (p *packer) pack(from row) row {
	r := p.spare.derive(from, 1+len(p.layout.Slots))
	r[0] = value.NewBigint(int64(p.layout.Number))
	for i := 0; i < len(p.layout.Slots) && !r.isGone(); i++ {
		r[1+i] = p.row[p.layout.Slots[i]]
	}
	return r
}

// unpack sets the layout's slots, to NULL for a nil row.
func (p *packer) unpack(r row) error {
	if r == nil || r.isGone() {
		for _, slot := range p.layout.Slots {
			p.row[slot] = value.Value{}
		}
		return nil
	}
	values := r.values()
	if len(values) == 0 {
		return errCorruptRow
	}
	number, values := int(values[0].Int()), values[1:]
	if number != p.layout.Number {
		return p.unpackEarlier(r, number, values)
	} else if len(values) != len(p.layout.Slots) {
		return errCorruptRow
	}
	for i, slot := range p.layout.Slots {
		p.row[slot] = values[i]
	}
	return nil
}

// unpackEarlier takes a row that was written before a replacement.
func (p *packer) unpackEarlier(r row, number int, values []value.Value) error {
	places, width, isKnown := p.layout.Places(number)
	if !isKnown {
		return retriable(groups.ErrNewerLayout)
	} else if len(values) != width {
		return errCorruptRow
	}
	var again []value.Value
	if slices.Contains(places, -1) {
		if p.recall == nil {
			p.recall = &recall{query: p.query, batches: map[admin.TopicPartition][]*kgo.Record{}, decoders: map[*plan.Source]*tables.Decoder{}}
			p.c.onClose = chain(p.c.onClose, p.recall.close)
		}
		var err error
		if again, err = p.recall.rowAt(placeOfRow(r)); err != nil {
			return err
		}
	}
	for i, slot := range p.layout.Slots {
		if places[i] < 0 {
			p.row[slot] = again[slot]
		} else {
			p.row[slot] = values[places[i]]
		}
	}
	return nil
}

func chain(first, second func()) func() {
	return func() {
		if first != nil {
			first()
		}
		second()
	}
}

// recall reads the records again whose rows were on their way to a lookup when a replacement added a column.
type recall struct {
	*query
	cluster  *tables.Cluster // nil until it is needed
	batches  map[admin.TopicPartition][]*kgo.Record
	decoders map[*plan.Source]*tables.Decoder
}

func (r *recall) close() {
	if r.cluster != nil {
		r.cluster.Client.Close()
	}
}

// rowAt returns all slots of the statement, with those of one record set.
func (r *recall) rowAt(at blocks.Place) ([]value.Value, error) {
	if at.Source == blocks.NoSource || at.Source >= int64(len(r.Sources)) {
		return nil, errCorruptRow
	}
	uses := slices.DeleteFunc(slices.Clone(r.Sources), func(s *plan.Source) bool { return s.Table != r.Sources[at.Source].Table })
	source := plan.MergeSources(uses)
	found, err := r.recordAt(admin.TopicPartition{Topic: source.Table.Name, Partition: int32(at.Partition)}, at.Offset)
	if err != nil {
		return nil, err
	}
	if r.decoders[uses[0]] == nil {
		r.decoders[uses[0]] = tables.NewDecoder(source.Table, source.Uses, false, r.schemas, r.Settings.Zone)
	}
	env := &expr.Env{Row: make([]value.Value, r.Slots), Zone: r.Settings.Zone}
	if r.Clock != nil {
		env.Row[r.Clock.Slot] = value.NewTime(value.TimestampLTZ, r.now())
	}
	record := &tables.Record{Partition: found.Partition, Offset: found.Offset, Timestamp: found.Timestamp.UnixMilli(),
		Key: found.Key, Value: found.Value, Headers: headersOf(found.Headers)}
	for _, h := range found.Headers {
		record.NoteHeader(h.Key, h.Value)
	}
	if _, err := r.decoders[uses[0]].Decode(r.ctx, record, env.Row); err != nil {
		return nil, unavailable(err)
	} else if r.decoders[uses[0]].HasElement(1) {
		return nil, errSeveralRows
	}
	return env.Row, source.Compute(env)
}

var errSeveralRows = errors.New("the record has several rows, so it is unknown which one needs the columns that the replacement has added")

var errRecordIsGone = errors.New("the record was deleted before the query could read the columns that its replacement has added")

func (r *recall) recordAt(partition admin.TopicPartition, offset int64) (_ *kgo.Record, err error) {
	isWanted := func(record *kgo.Record) bool { return record.Offset == offset }
	if i := slices.IndexFunc(r.batches[partition], isWanted); i >= 0 {
		r.batches[partition] = r.batches[partition][i:]
		return r.batches[partition][0], nil
	}
	if r.cluster == nil {
		r.cluster, err = openCluster(host.Of(r.ctx))
	}
	ctx, cancel := context.WithTimeout(r.ctx, requestTimeout)
	defer cancel()
	if err == nil {
		r.batches[partition], _, err = r.cluster.Admin().BatchAt(ctx, partition, offset)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	if i := slices.IndexFunc(r.batches[partition], isWanted); i >= 0 {
		return r.batches[partition][i], nil
	}
	return nil, errRecordIsGone
}
