package iceberg

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// Partition identifies a partition of a table. It stays the same when a column is widened.
type Partition struct {
	Spec   int
	Values string // each is a tag, and then its content in Avro's encoding
}

// The tags in Partition.Values.
const (
	nullTag byte = iota
	falseTag
	trueTag
	numberTag
	floatTag
	bytesTag
	decimalTag
)

// appendValue adds a value of a manifest to Partition.Values.
func appendValue(b []byte, value any) []byte {
	switch v := value.(type) {
	case bool:
		if v {
			return append(b, trueTag)
		}
		return append(b, falseTag)
	case int64:
		return binary.AppendVarint(append(b, numberTag), v)
	case float64:
		if math.IsNaN(v) {
			v = math.NaN() // all are one partition
		}
		return binary.LittleEndian.AppendUint64(append(b, floatTag), math.Float64bits(v))
	case []byte:
		return appendSized(append(b, bytesTag), v)
	case unscaled:
		return appendSized(append(b, decimalTag), v)
	}
	return append(b, nullTag)
}

// record returns the partition as a manifest holds it.
func (p Partition) record(fields []boundField) (record, error) {
	r, d := record{}, newAvroDecoder([]byte(p.Values))
	for _, f := range fields {
		tag := d.take(1)
		if d.err != nil {
			break
		}
		switch tag[0] {
		case falseTag, trueTag:
			r[f.ID] = tag[0] == trueTag
		case numberTag:
			r[f.ID] = d.number()
		case floatTag:
			r[f.ID] = d.double()
		case bytesTag:
			r[f.ID] = d.take(d.number())
		case decimalTag:
			r[f.ID] = unscaled(d.take(d.number()))
		}
	}
	if d.err != nil || len(d.Rest) > 0 {
		return nil, fmt.Errorf("a file's partition does not fit the partition spec %d", p.Spec)
	}
	return r, nil
}

// maxKnownBytes limits the memory for partitions that a Partitioner has seen.
const maxKnownBytes = 64 << 10

// Partitioner finds the partitions of rows. It is not safe for concurrent use.
type Partitioner struct {
	spec   int
	fields []boundField
	leaves []int // of each field's column

	buffer     []byte
	scratch    [8]byte
	known      map[string]string
	knownBytes int
}

// Partitioner returns a partitioner for rows of the table's schema.
func (t *Table) Partitioner() (*Partitioner, error) {
	fields, err := t.bind(t.metadata.specID)
	if err != nil {
		return nil, err
	}
	p := &Partitioner{spec: t.metadata.specID, fields: fields, known: map[string]string{}}
	for _, f := range fields {
		leaf, count := t.Schema.Leaves(f.Source)
		if count == 0 && f.transform.name != "void" {
			return nil, fmt.Errorf("table %s is partitioned by %q, whose column was dropped", t.Name, f.Name)
		}
		p.leaves = append(p.leaves, leaf)
	}
	return p, nil
}

// Of returns the partition of a row. An error concerns only that row.
func (p *Partitioner) Of(row rows.Row) (Partition, error) {
	p.buffer = p.buffer[:0]
	for i, leaf := range p.leaves {
		at := leaf // lists and maps before the column can have several values
		for at < len(row) && row[at].Column() != leaf {
			at++
		}
		if at >= len(row) {
			return Partition{}, fmt.Errorf("the row lacks the column for the partition field %q", p.fields[i].Name)
		}
		if err := p.add(&p.fields[i], row[at]); err != nil {
			return Partition{}, fmt.Errorf("compute the partition field %q: %w", p.fields[i].Name, err)
		}
	}
	values, ok := p.known[string(p.buffer)]
	if !ok {
		if p.knownBytes > maxKnownBytes {
			clear(p.known)
			p.knownBytes = 0
		}
		values = string(p.buffer)
		p.known[values] = values
		p.knownBytes += len(values)
	}
	return Partition{Spec: p.spec, Values: values}, nil
}

func (p *Partitioner) add(f *boundField, v parquet.Value) error {
	switch {
	case v.IsNull() || f.transform.name == "void":
		p.buffer = appendValue(p.buffer, nil)
	case v.Kind() == parquet.Boolean:
		p.buffer = appendValue(p.buffer, v.Boolean())
	case v.Kind() == parquet.Float:
		p.buffer = appendValue(p.buffer, float64(v.Float()))
	case v.Kind() == parquet.Double:
		p.buffer = appendValue(p.buffer, v.Double())
	case v.Kind() == parquet.Int32:
		return p.addNumber(f, int64(v.Int32()))
	case v.Kind() == parquet.Int64:
		return p.addNumber(f, v.Int64())
	default:
		return p.addBytes(f, v.ByteArray())
	}
	return nil
}

func (p *Partitioner) addNumber(f *boundField, n int64) error {
	if f.source.Kind == rows.Decimal {
		return p.addBytes(f, binary.BigEndian.AppendUint64(p.scratch[:0], uint64(n)))
	}
	n, err := f.transform.ofNumber(n, f.source.Kind, p.scratch[:])
	p.buffer = appendValue(p.buffer, n)
	return err
}

func (p *Partitioner) addBytes(f *boundField, value []byte) (err error) {
	tag := bytesTag
	if f.source.Kind == rows.Decimal {
		tag, value = decimalTag, unscaled(value).shortest()
	}
	switch f.transform.name {
	case "bucket":
		p.buffer = appendValue(p.buffer, f.transform.bucket(value))
		return nil
	case "truncate":
		value, err = f.transform.truncate(value, f.source)
	}
	p.buffer = appendSized(append(p.buffer, tag), value)
	return err
}
