package plugin

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

const (
	// protocol is the protocol version that a plugin must report.
	protocol = 1
	// maxHeader and maxData limit the size of a plugin's answer. No record needs more, because a worker writes batches
	// of at most 64 MiB to Kafka.
	maxHeader, maxData = 8 << 20, 128 << 20
)

// Requests that a worker sends.
const (
	describe = "describe"
	validate = "validate"
	tasks    = "tasks"
	start    = "start"
	poll     = "poll"
	commit   = "commit"
	put      = "put"
	flush    = "flush"
	stop     = "stop"
)

// message is the header of a frame: a worker's request, a plugin's answer, or a plugin's query for the position at
// which a source should resume (PositionOf). docs/reference/connectors/plugin-protocol.md describes the format.
type message struct {
	Request  string            `json:"request,omitempty"`
	Class    string            `json:"class,omitempty"`
	Type     string            `json:"type,omitempty"` // source or sink
	Config   map[string]string `json:"config,omitempty"`
	MaxTasks int               `json:"max_tasks,omitempty"`

	Protocol   int                 `json:"protocol,omitempty"`
	Connectors []description       `json:"connectors,omitempty"`
	Errors     map[string]string   `json:"errors,omitempty"`
	Tasks      []map[string]string `json:"tasks,omitempty"`
	Rejected   map[int]string      `json:"rejected,omitempty"`
	Error      string              `json:"error,omitempty"`
	Retry      bool                `json:"retry,omitempty"`

	PositionOf map[string]any `json:"position_of,omitzero"`
	Position   map[string]any `json:"position,omitzero"`

	Schemas []json.RawMessage `json:"schemas,omitempty"`
	Records []record          `json:"records,omitempty"`
}

// record is a record's metadata. The bytes of its key, its value and its header values follow the frame header, in that
// order.
type record struct {
	Topic     string         `json:"topic"`
	Partition *int32         `json:"partition,omitempty"`
	Offset    *int64         `json:"offset,omitempty"`
	Origin    string         `json:"origin,omitempty"`
	Timestamp *int64         `json:"timestamp,omitempty"` // in milliseconds
	Source    map[string]any `json:"source,omitzero"`
	Position  map[string]any `json:"position,omitzero"`
	Key       part           `json:"key,omitzero"`
	Value     part           `json:"value,omitzero"`
	Headers   []header       `json:"headers,omitempty"`
}

// part is a key, a value, or the value of a header.
type part struct {
	Schema *int `json:"schema,omitempty"` // an index into message.Schemas; nil if there is no schema
	Size   *int `json:"size,omitempty"`   // in bytes; nil for null
}

type header struct {
	Name string `json:"name"`
	part
}

// write writes a frame: the header and data sizes, the header, and the data.
func write(w io.Writer, m *message, data []byte) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 8+len(text)), uint32(len(text)))
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(data))), text...)
	if _, err := w.Write(b); err != nil || len(data) == 0 {
		return err
	}
	_, err = w.Write(data)
	return err
}

// read reads a frame whose header and data do not exceed the limits. It returns io.EOF if there are no more frames.
func read(r *bufio.Reader, maxHeader, maxData uint32) (*message, []byte, error) {
	sizes, err := r.Peek(8)
	if err != nil {
		return nil, nil, err
	}
	inHeader, inData := binary.BigEndian.Uint32(sizes), binary.BigEndian.Uint32(sizes[4:])
	if inHeader > maxHeader || inData > maxData { // possibly stray output; leave it buffered for process.fail
		return nil, nil, fmt.Errorf("sent an invalid frame: it declares %d bytes of header and %d of data, but the limits are %d and %d", inHeader, inData, maxHeader, maxData)
	}
	_, _ = r.Discard(len(sizes))
	text, err := readBytes(r, inHeader)
	if err != nil {
		return nil, nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber() // positions can contain very large numbers
	m := &message{}
	if err := d.Decode(m); err != nil {
		return nil, nil, fmt.Errorf("sent an invalid header: %v", err)
	}
	data, err := readBytes(r, inData)
	return m, data, err
}

// readBytes reads n bytes. It does not allocate memory for bytes that never arrive.
func readBytes(r io.Reader, n uint32) ([]byte, error) {
	b := bytes.NewBuffer(make([]byte, 0, min(n, 64<<10))) // never nil, because nil means null in records
	if _, err := io.CopyN(b, r, int64(n)); errors.Is(err, io.EOF) {
		return nil, io.ErrUnexpectedEOF
	} else if err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// batch collects records for a frame.
type batch struct {
	message
	data    []byte
	size    int // bytes of data and header names
	values  *convert.Values
	schemas map[string]int // indexes into message.Schemas, by schema text
}

func newBatch(request string, values *convert.Values) *batch {
	return &batch{message: message{Request: request}, values: values, schemas: map[string]int{}}
}

// add adds a record, or returns an error if one of its parts does not match its schema.
func (b *batch) add(r *connect.SourceRecord) (err error) {
	before := len(b.data)
	encoded := record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Origin: r.Origin, Source: r.Source, Position: r.Position}
	if !r.Timestamp.IsZero() {
		ms := r.Timestamp.UnixMilli()
		encoded.Timestamp = &ms
	}
	if encoded.Key, err = b.part(r.KeySchema, r.Key); err == nil {
		encoded.Value, err = b.part(r.ValueSchema, r.Value)
	}
	for _, h := range r.Headers {
		if err == nil {
			var p part
			p, err = b.part(h.Schema, h.Value)
			encoded.Headers = append(encoded.Headers, header{h.Name, p})
			b.size += len(h.Name)
		}
	}
	if err != nil {
		b.data = b.data[:before]
		return err
	}
	b.Records = append(b.Records, encoded)
	b.size += len(b.data) - before
	return nil
}

func (b *batch) part(schema *connect.Schema, value any) (p part, err error) {
	if schema != nil {
		text, err := b.values.AppendSchema(nil, schema)
		if err != nil {
			return p, err
		}
		i, known := b.schemas[string(text)]
		if !known {
			i = len(b.Schemas)
			b.schemas[string(text)] = i
			b.Schemas = append(b.Schemas, text)
		}
		p.Schema = &i
	}
	if value == nil {
		return p, nil
	}
	data := b.data
	text, isText := value.(string)
	raw, isRaw := value.([]byte)
	switch {
	case isText && isPlain(schema, connect.TypeString):
		data = append(data, text...)
	case isRaw && isPlain(schema, connect.TypeBytes):
		data = append(data, raw...)
	default:
		if data, err = b.values.AppendValue(data, schema, value); err != nil {
			return p, err
		}
	}
	size := len(data) - len(b.data)
	p.Size, b.data = &size, data
	return p, nil
}

// isPlain reports whether the schema is of type t and its values are sent raw rather than as JSON.
func isPlain(schema *connect.Schema, t connect.Type) bool {
	return schema != nil && schema.Type == t && schema.Name != connect.DecimalName
}

// records returns the records of a frame.
func (m *message) records(values *convert.Values, data []byte) ([]connect.SourceRecord, error) {
	schemas := make([]*connect.Schema, len(m.Schemas))
	for i, text := range m.Schemas {
		var err error
		if schemas[i], err = values.Schema(text); err != nil {
			return nil, fmt.Errorf("invalid schema %d: %w", i, err)
		}
	}
	next := func(p part) (schema *connect.Schema, value any, err error) {
		if p.Schema != nil {
			if *p.Schema < 0 || *p.Schema >= len(schemas) {
				return nil, nil, fmt.Errorf("there is no schema %d", *p.Schema)
			}
			schema = schemas[*p.Schema]
		}
		if p.Size == nil {
			return schema, nil, nil
		}
		if *p.Size < 0 || *p.Size > len(data) {
			return nil, nil, fmt.Errorf("the size is %d, but %d bytes of data are left", *p.Size, len(data))
		}
		content := data[:*p.Size:*p.Size]
		data = data[*p.Size:]
		switch {
		case isPlain(schema, connect.TypeString):
			return schema, string(content), nil
		case isPlain(schema, connect.TypeBytes):
			return schema, content, nil
		}
		value, err = values.Value(schema, content)
		return schema, value, err
	}
	records := make([]connect.SourceRecord, len(m.Records))
	for i, encoded := range m.Records {
		r := &records[i]
		r.Topic, r.Partition, r.Offset, r.Origin = encoded.Topic, encoded.Partition, encoded.Offset, encoded.Origin
		r.Source, _ = convert.Integers(encoded.Source).(map[string]any)
		r.Position, _ = convert.Integers(encoded.Position).(map[string]any)
		if encoded.Timestamp != nil {
			r.Timestamp = time.UnixMilli(*encoded.Timestamp)
		}
		var err error
		if r.KeySchema, r.Key, err = next(encoded.Key); err != nil {
			return nil, fmt.Errorf("invalid key of record %d: %w", i, err)
		}
		if r.ValueSchema, r.Value, err = next(encoded.Value); err != nil {
			return nil, fmt.Errorf("invalid value of record %d: %w", i, err)
		}
		for _, h := range encoded.Headers {
			decoded := connect.Header{Name: h.Name}
			if decoded.Schema, decoded.Value, err = next(h.part); err != nil {
				return nil, fmt.Errorf("invalid header %q of record %d: %w", h.Name, i, err)
			}
			r.Headers = append(r.Headers, decoded)
		}
	}
	if len(data) > 0 {
		return nil, fmt.Errorf("%d bytes of data do not belong to any record", len(data))
	}
	return records, nil
}
