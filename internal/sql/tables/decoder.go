package tables

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Record is a record of a topic.
type Record struct {
	Partition         int32
	Offset, Timestamp int64 // the timestamp is in milliseconds, and negative if there is none
	Key, Value        []byte
	Headers           []record.Header
	// Element says which of the record's rows is read. A decoder must get them in order; see Decoder.HasElement.
	Element int

	// Types is the value of record.TypesHeader, and IsSuperseded says that there is a record.SupersededHeader.
	// Unlike Headers, they must always be set.
	Types        []byte
	IsSuperseded bool
}

// NoteHeader sets Types or IsSuperseded, if the header is for one of them.
func (r *Record) NoteHeader(key string, value []byte) {
	switch key {
	case record.TypesHeader:
		r.Types = value
	case record.SupersededHeader:
		r.IsSuperseded = true
	}
}

// NoteHeadersOf sets Types and IsSuperseded.
func (r *Record) NoteHeadersOf(found *browse.Record) {
	r.Types, r.IsSuperseded = nil, false
	if found.HeaderCount() > 0 {
		r.Types, _ = found.Header(record.TypesHeader)
		_, r.IsSuperseded = found.Header(record.SupersededHeader)
	}
}

// Use is a column, or a field below it, that a query reads into a slot of its rows.
type Use struct {
	Path []string
	Type value.Type
	Slot int
	// IsCopied means that the value goes to the output as it is. Plain JSON then keeps its bytes.
	IsCopied  bool
	IsOrdered bool // its values are compared by their order
	IsMatched bool // they are compared with constant text
	// IsOfRecord means the part of the record with that name, whichever column has it. A key is then BYTES.
	IsOfRecord bool
	Below      Below
	// HasMicros means that its times lose any further digits, as PostgreSQL has none.
	HasMicros bool
}

// Event says what a record means for its table.
type Event int

// The events.
const (
	Row      Event = iota
	Deletion       // of the key's row; in a stream, a tombstone that is skipped
	Nothing        // a change event that the way of reading leaves out
)

// node is a place in a key or a value that a query uses, or that leads to one.
type node struct {
	name           string
	path           []string
	use            *Use
	children       []*node
	lengths        uint64 // a bit for the length of each child's name; see lengthBit
	isDeclared     bool
	wantsStored    bool  // a time with a schema is its stored number, if it is declared as a number
	seen, lastSeen int64 // how many rows have had it, and the number of the last one

	spelling    *spelling // nil unless it is declared
	hasDeclared bool      // among its children

	parent           *node
	typedIn, typedAs *connect.Schema // the last struct from a header that had it, and the result of conversionOf
}

// child returns the one that a field may be read for, or nil.
func (n *node) child(name []byte) *node {
	if c := n.exactChild(name); c != nil {
		return c
	}
	if i := n.inOtherCase(name); i >= 0 && n.children[i].spelling.isRead {
		return n.children[i]
	}
	return nil
}

func (n *node) exactChild(name []byte) *node {
	for _, c := range n.children {
		if c.name == string(name) {
			return c
		}
	}
	return nil
}

func (n *node) add(rest []string, u *Use, isDeclared bool) {
	if n.isDeclared = isDeclared; len(rest) == 0 {
		n.use = u
		return
	}
	c := n.exactChild([]byte(rest[0]))
	if c == nil {
		c = &node{name: rest[0], parent: n, path: u.Path[:len(u.Path)-len(rest)+1]}
		n.children, n.lengths = append(n.children, c), n.lengths|lengthBit(len(c.name))
	}
	c.add(rest[1:], u, isDeclared)
}

// lengthBit lets a decoder skip most fields without comparing their names.
func lengthBit(length int) uint64 { return 1 << (length % 64) }

func (n *node) isUsed() bool { return n.use != nil || n.children != nil }

// Decoder reads the columns that a query uses. It is not safe for concurrent use.
type Decoder struct {
	table             *Table
	unpacker          *unpacker
	reader            reader
	uses              []Use
	extras            []Use // those that the record has outside its key and value
	key, whole, field node
	wanted            *node // of a typed value; nil for all
	keepsBytes        bool  // the text that is being read is the record's own

	isFormatOpen bool // see Table.IsFormatOpen; the first value settles it
	comparison   Comparison
	keyKind      value.Kind
	number       []byte // see numberText
	types        typeFinder
	recordType   *recordType // of the record that is being read; may be nil

	hasBefore, readsBefore bool   // see DecodeBefore
	change                 change // of the record that is being read

	layouts  []convert.Layout // of the table's schemas, the oldest first; nil until plan version 1 needs them
	mappings map[writerKey]*mapping
	mapping  *mapping      // of the value that is being read; may be nil
	direct   []directValue // of that value

	narrowings []narrowing
	tombstones *Decoder // see newTombstoneDecoder; may be nil

	flink     flinkReaders
	evolution evolution
	typing    typing
	unsent    unsent

	rows      int64
	known     map[string]bool // whether a column stands for a field; nil unless the query depends on all fields
	newFields []string
	rest      *Use // may be nil
	restText  []byte
	nested    *UnknownField // the first one below a column of the row; may be nil

	entry      []byte // of a KeySet
	hasChanges bool   // see watchSnapshots
}

// NewDecoder returns a decoder for some uses of a table. With watchesFields, a field without a column needs the use of the
// rest; earlier plan versions list it in NewFields.
func NewDecoder(t *Table, uses []Use, watchesFields bool, schemas browse.Schemas, zone *time.Location) *Decoder {
	if t.Flink != nil { // its formats convert between times with and without a zone in UTC
		zone = time.UTC
	}
	d := &Decoder{table: t, unpacker: newUnpacker(schemas), reader: reader{zone: zone}, uses: uses}
	d.reader.readsIntervals = t.Version.Has(planversion.ChangeTypes) && (t.HasPayload || t.SchemaFormat != "" || t.hasTypes)
	d.key.path, d.whole.path = []string{KeyColumn}, []string{ValueColumn}
	d.unpacker.version = t.Version
	d.unpacker.isLiteral = t.Flink != nil && !t.Flink.HasChangeEvents()
	for i := range uses {
		switch u, c := &uses[i], t.Column(uses[i].Path[0]); {
		case u.IsRest():
			d.rest, watchesFields = u, true
		case u.IsOfRecord:
			d.extras = append(d.extras, *u)
		case !c.IsExtra:
			d.field.add(u.Path, u, c.IsDeclared || c.isMixed)
		case c.Name == KeyColumn:
			d.key.add(u.Path[1:], u, c.IsDeclared)
		case c.Name == ValueColumn:
			d.whole.add(u.Path[1:], u, c.IsDeclared)
		default:
			d.extras = append(d.extras, *u)
		}
	}
	if d.rest != nil && d.field.children == nil {
		d.field.children = []*node{}
	}
	d.isFormatOpen, d.comparison, d.keyKind, d.types = t.IsFormatOpen, t.KeyComparison(), t.Column(KeyColumn).Type.Kind, typeFinder{}
	d.narrowings, d.tombstones = t.narrowings(uses), t.newTombstoneDecoder(uses, schemas)
	d.spellAll()
	d.flink = d.newFlinkReaders()
	d.wanted = t.wanting(&d.field)
	if d.whole.isUsed() || watchesFields {
		d.wanted = nil
	}
	if watchesFields {
		d.known = map[string]bool{}
	}
	return d
}

// wanting returns the parts of a value that hold some fields of its row.
func (t *Table) wanting(row *node) *node {
	if !t.IsEnvelope {
		return row
	}
	source := &node{name: commitPath[0], children: []*node{{name: commitPath[1]}}}
	return &node{children: []*node{{name: "op"}, source, {name: "before", children: row.children}, {name: "after", children: row.children}}}
}

// UsesHeaders reports whether Decode needs Record.Headers.
func (d *Decoder) UsesHeaders() bool {
	return slices.ContainsFunc(d.extras, func(u Use) bool { return u.Path[0] == HeadersColumn })
}

// Decode sets the slots of the uses. For a Deletion, the fields are those before it if the record has no key, and otherwise NULL.
// The error is a *Misfit, an *UnknownField, a *RegistryError or ErrTruncated.
func (d *Decoder) Decode(ctx context.Context, r *Record, row []value.Value) (Event, error) {
	for i := range d.uses {
		row[d.uses[i].Slot] = value.Value{}
	}
	d.reader.items, d.mapping, d.hasBefore = 0, nil, false
	d.change, d.recordType, d.unsent = change{}, nil, unsent{slots: d.unsent.slots[:0]}
	d.direct = d.direct[:0]
	d.typing.begin(r)
	d.evolution.timestamp, d.evolution.doubts = r.Timestamp, nil
	if r.Value != nil && len(r.Value) == 0 && d.table.lacksEmptyRows() {
		if replacesRow := r.Key != nil && !d.table.IsKeyless && (d.table.Read == CurrentRows || d.table.Read == Changes); !replacesRow {
			return Nothing, nil
		}
		r.Value = nil // compaction keeps only this record of the key
	}
	if d.table.UsesBefore && r.Value == nil { // it follows the event of its deletion
		return Nothing, nil
	}
	if d.isFormatOpen && r.Value != nil {
		if err := d.settleFormat(ctx, r.Value); err != nil {
			return Row, err
		}
	}
	var event Event
	var op byte
	var err error
	if d.flink.values == nil {
		event, op, err = d.decodeValue(ctx, r, row)
	} else {
		event, op, err = d.decodeFlinkValue(ctx, r, row)
	}
	if err == nil && len(r.Value) > 0 && r.Value[0] == 0 {
		err = d.findType(ctx, r.Value)
	}
	if err != nil || event == Nothing || event == Deletion && d.table.Read != CurrentRows {
		return event, err
	}
	for i := range d.extras {
		if row[d.extras[i].Slot], err = d.extra(&d.extras[i], r, op); err != nil {
			return event, err
		}
	}
	if r.Key != nil && d.key.isUsed() { // last, because it reuses the buffer of the value's text
		err = d.decodeKey(ctx, r.Key, row)
	}
	if err == nil {
		err = d.decodeTombstone(ctx, r, row)
	}
	if err != nil {
		return event, err
	}
	d.narrow(row)
	return d.settleUnsent(r, event, op)
}

// Release lets go of the record that was decoded last.
func (d *Decoder) Release() {
	d.change, d.evolution.typed, d.typing.record = change{}, nil, nil
}

// lacksEmptyRows is false where an empty value is a valid one.
func (t *Table) lacksEmptyRows() bool {
	kind := t.Column(ValueColumn).Type.Kind
	isText := !t.HasFields() && !t.IsEnvelope && t.SchemaFormat == "" && (kind == value.String || kind == value.Bytes)
	return !isText && t.Version.Has(planversion.EmptyValues) && !t.hasFlinkFormats()
}

// HasBefore reports whether the record that was decoded last is an update with the row before it.
func (d *Decoder) HasBefore() bool { return d.hasBefore }

// DecodeBefore is like Decode, but takes the fields that an update has replaced.
func (d *Decoder) DecodeBefore(ctx context.Context, r *Record, row []value.Value) (Event, error) {
	d.readsBefore = true
	defer func() { d.readsBefore = false }()
	return d.Decode(ctx, r, row)
}

func (d *Decoder) decodeValue(ctx context.Context, r *Record, row []value.Value) (_ Event, op byte, err error) {
	t := d.table
	switch {
	case r.Value == nil && t.IsEnvelope && t.Read != CurrentRows:
		return Nothing, 0, nil // it follows the event of its deletion
	case r.Value == nil && t.Read == Changes:
		return Row, 'd', nil
	case r.Value == nil:
		return Deletion, 'd', nil
	case d.whole.use != nil && d.whole.use.Type.Kind == value.Bytes:
		row[d.whole.use.Slot] = value.NewBytes(string(r.Value))
	}
	readsWhole := d.whole.isUsed() && (d.whole.use == nil || d.whole.use.Type.Kind != value.Bytes)
	if !t.IsEnvelope && !d.field.isUsed() && !readsWhole {
		return Row, 'u', nil
	}
	text, err := d.text(ctx, browse.ValuesOf(t.Name), r.Value, d.wanted)
	if err == nil && readsWhole {
		err = d.decodeWhole(&d.whole, text, row)
	}
	switch {
	case err != nil:
		return Row, 0, err
	case t.IsEnvelope:
		return d.decodeChange(jsonscan.Trim(text), t.KeyOfRow(r) != nil, row)
	case d.field.isUsed():
		err = d.decodeFields(jsonscan.Trim(text), row)
	}
	return Row, 'u', err
}

func (d *Decoder) decodeChange(json []byte, hasKey bool, row []value.Value) (_ Event, op byte, err error) {
	c, isChange := parseChange(json)
	d.change = c
	event, fields, read := Row, c.after, d.table.Read
	d.hasBefore = isChange && c.op == 'u' && c.before != nil
	if read == Inserts && !d.table.Version.Has(planversion.SingleInserts) {
		d.watchSnapshots()
	}
	switch {
	case !isChange:
		return Row, 0, &Misfit{Problem: "the value is no change event, unlike the others"}
	case c.op == 'm', read == Inserts && c.op != 'c' && c.op != 'r':
		return Nothing, c.op, nil
	case c.op == 't' && read == CurrentRows:
		return Row, c.op, ErrTruncated
	case d.table.UsesBefore && c.before == nil && (c.op == 'u' || c.op == 'd'):
		if d.table.Flink.Value.IgnoresErrors {
			return Nothing, c.op, nil
		}
		return Row, c.op, errNoBefore
	case c.op == 'd' && read == CurrentRows && hasKey:
		return Deletion, c.op, nil
	case c.op == 'd' && read == CurrentRows:
		event, fields = Deletion, c.before
	case c.op == 'd', d.readsBefore:
		fields = c.before
	case fields == nil && c.op != 't':
		return Row, c.op, &Misfit{Problem: "the change event has no object in its field after", Remedy: "read the column _value, with the option 'format' = 'json'"}
	}
	if fields != nil {
		err = d.decodeFields(fields, row)
	}
	return event, c.op, err
}

// text returns a key or value without its framing.
func (d *Decoder) text(ctx context.Context, of browse.Part, data []byte, wanted *node) (text []byte, err error) {
	if of.Key && d.flink.keys != nil {
		return d.flinkKey(ctx, data)
	}
	if column := columnOf(of); d.table.formatOf(column) != "" {
		return d.numberText(column, data)
	}
	if isPlain(data) {
		d.keepsBytes = true
		return data, nil
	}
	c, err := d.unpacker.unpack(ctx, of, data)
	if err == nil && c.hasPayload && !d.table.HasPayload {
		err = errors.New("has a schema and a payload, unlike those of the sample")
	}
	if err == nil && !of.Key {
		if d.mapping, err = d.mappingOf(ctx, c); d.mapping != nil {
			wanted = d.mapping.wanted
			d.unpacker.projection, d.unpacker.projected = d.mapping.projection, c.id // the next value probably has that schema too
		}
	}
	if err == nil {
		d.keepsBytes = c.schema == nil
		fields, isStruct := c.typed.(*connect.Struct) // a union of Avro can be null
		if isStruct && !of.Key && d.mapping != nil && d.mapping.direct != nil && !d.mayHaveTypes() {
			text, err = d.splitDirect(fields, d.mapping.direct)
		} else {
			text, err = d.unpacker.json(c, wanted)
		}
	}
	if _, isRegistry := err.(*RegistryError); err == nil || isRegistry {
		return text, err
	}
	if of.Key {
		return nil, &Misfit{Problem: "the key " + err.Error(), Remedy: d.table.NumberRemedy(KeyColumn, data)}
	}
	return nil, &Misfit{Problem: "the value " + err.Error(), Remedy: d.table.NumberRemedy(ValueColumn, data)}
}

func (d *Decoder) decodeKey(ctx context.Context, key []byte, row []value.Value) error {
	if d.key.use != nil && d.key.use.Type.Kind == value.Bytes {
		row[d.key.use.Slot] = value.NewBytes(string(key))
		return nil
	}
	if u := d.key.use; u != nil && u.Type.Kind == value.String && d.isWord(key) {
		row[u.Slot] = value.NewString(string(key))
		return nil
	}
	text, err := d.text(ctx, browse.KeysOf(d.table.Name), key, d.flink.wantedKey)
	if err != nil {
		return err
	}
	return d.decodeWhole(&d.key, text, row)
}

// isWord reports whether a key is plain text that needs no conversion. A top N of a table reads each key, to break its ties.
func (d *Decoder) isWord(key []byte) bool {
	if d.key.children != nil || d.flink.keys != nil || d.table.keyFormat != "" || d.table.keySchema != nil {
		return false
	}
	return !slices.ContainsFunc(key, func(c byte) bool { return c <= '"' || c >= '{' })
}

func (d *Decoder) decodeWhole(n *node, text []byte, row []value.Value) (err error) {
	if n.use != nil {
		whole := text
		if n == &d.key {
			if whole, err = d.wholeKeyWithTypes(text); err != nil {
				return err
			}
		}
		d.reader.isLenient = n.isDeclared
		if row[n.use.Slot], err = d.reader.readWhole(whole, &n.use.Type); err != nil {
			if isBinary := !errors.Is(err, jsonscan.ErrUnicode) && !rows.IsText(text); isBinary {
				err = errBinary
			}
			misfit := d.table.misfit(n.path, n.use.Type, err)
			misfit.Remedy = cmp.Or(d.table.NumberRemedy(n.path[0], text), misfit.Remedy)
			return misfit
		}
	}
	if n.children == nil {
		return nil
	}
	err = d.decodeMembers(n, jsonscan.Trim(text), row)
	if _, isMisfit := err.(*Misfit); err != nil && !isMisfit {
		return d.table.misfit(n.path, value.Of(value.Row), errors.New("something that is no JSON object"))
	}
	return err
}

func (d *Decoder) decodeFields(json []byte, row []value.Value) error {
	d.rows++
	d.restText, d.nested = d.restText[:0], nil
	defer d.setRest(row)
	if d.mapping != nil && d.mapping.emit != nil {
		return d.decodeResolved(row)
	}
	d.setDirect(row)
	err := d.decodeMembers(&d.field, json, row)
	if err == nil && d.mapping != nil {
		err = d.fillIn(json, row)
	}
	if err != nil && !isExplained(err) {
		return &Misfit{Problem: "the value is no valid JSON object", Remedy: "the column _value has its text"}
	}
	return err
}

// isExplained reports whether an error of decodeMembers is in the terms of SQL.
func isExplained(err error) bool {
	switch err.(type) {
	case *Misfit, *UnknownField:
		return true
	}
	return false
}

func (d *Decoder) decodeMembers(n *node, object []byte, row []value.Value) error {
	hasOtherCase := false
	err := jsonscan.Members(object, func(name, json []byte) error {
		if n.lengths&lengthBit(len(name)) == 0 && d.known == nil {
			return nil
		}
		if c := n.exactChild(name); c != nil {
			return d.decodeMember(c, json, row)
		}
		if n.hasDeclared && n.inOtherCase(name) >= 0 {
			hasOtherCase = true
			return nil
		}
		if d.known != nil && n == &d.field {
			return d.takeUnknown(name, json)
		}
		return nil
	})
	if err != nil || !hasOtherCase {
		return err
	}
	return d.decodeOtherCases(n, object, row)
}

func (d *Decoder) decodeMember(n *node, json []byte, row []value.Value) (err error) {
	n.seen, n.lastSeen = n.seen+1, d.rows
	if d.mayHaveTypes() {
		if json, err = d.withTypes(n, json); err != nil {
			return err
		}
	}
	if u := n.use; u != nil && u.Type.Kind == value.String && n.children == nil && json[0] == '"' && !isPlaceholder(json) {
		// The usual field goes straight to its slot, because passing a Value through the reader costs more than decoding it.
		if text, err := jsonscan.Unquote(json); err == nil {
			row[u.Slot] = value.NewString(text)
			return nil
		}
	}
	if u := n.use; u != nil {
		d.reader.isLenient, d.reader.hasSkipped = n.isDeclared, false
		v, err := d.reader.read(json, &u.Type)
		if err != nil {
			return d.misfitIn(n, u.Type, err)
		}
		mayBeMasked := d.reader.hasSkipped && d.table.IsSealed && d.known != nil
		if u.IsCopied && d.keepsBytes && !n.isDeclared && !d.table.hasTypes && n.typedAs == nil && !mayBeMasked {
			v = v.Copied(json)
		}
		if d.reader.hasSkipped && u.Below != IgnoresBelow && d.known != nil {
			if v, err = d.takeNested(u, v, json); err != nil {
				return err
			}
		}
		row[u.Slot] = v
	}
	switch {
	case n.children == nil || json[0] == 'n':
		return nil
	case isPlaceholder(json):
		return d.misfitIn(n, value.Of(value.Row), errPlaceholder)
	case json[0] != '{':
		return d.table.misfit(n.path, value.Of(value.Row), found(json))
	}
	return d.decodeMembers(n, json, row)
}

func (d *Decoder) extra(u *Use, r *Record, op byte) (value.Value, error) {
	switch u.Path[0] {
	case PartitionColumn:
		return value.NewBigint(int64(r.Partition)), nil
	case OffsetColumn:
		return value.NewBigint(r.Offset), nil
	case ElementColumn:
		return value.NewBigint(int64(r.Element)), nil
	case KeyColumn: // with IsOfRecord
		if r.Key == nil {
			return value.Value{}, nil
		}
		return value.NewBytes(string(r.Key)), nil
	case OpColumn:
		return value.NewString(string(rune(op))), nil
	case TypeColumn:
		return d.recordType.value(), nil
	case HeadersColumn:
		return d.headers(u, r.Headers)
	}
	ms := r.Timestamp
	if u.Path[0] == CommitColumn {
		ms = commitMillis(d.change.source, r)
	}
	if ms < 0 {
		return value.Value{}, nil
	}
	return value.NewTime(value.TimestampLTZ, time.UnixMilli(ms)), nil
}

func (d *Decoder) headers(u *Use, headers []record.Header) (value.Value, error) {
	items := make([]value.Value, 0, 2*len(headers))
	for _, h := range headers {
		if h.Key == record.TypesHeader { // it belongs to the encoding, and has a checksum of fields that may be masked
			continue
		}
		name, err := rawText([]byte(h.Key), value.String)
		var content value.Value
		if h.Value != nil && u.Type.Item.Kind == value.Bytes {
			content = value.NewBytes(string(h.Value))
		} else if h.Value != nil && err == nil {
			content, err = rawText(h.Value, value.String)
		}
		if err != nil {
			return value.Value{}, d.table.misfit(u.Path, u.Type, err)
		}
		items = append(items, name, content)
	}
	return value.NewNested(value.Map, items), nil
}

const maxNewFields = 10

// NewFields returns some fields that records have had, but the table has not, in a plan version whose * leaves them out.
func (d *Decoder) NewFields() []string { return d.newFields }

// Absence says for how many of the latest rows a field in use has been missing.
type Absence struct {
	Path       []string
	Rows       int64
	IsDeclared bool
	WasSeen    bool
	WasUsual   bool // most of the rows before those had it
}

// Absences returns an entry for each field in use.
func (d *Decoder) Absences() (all []Absence) {
	var visit func(*node)
	visit = func(n *node) {
		if n.use != nil {
			all = append(all, Absence{Path: n.path, Rows: d.rows - n.lastSeen, IsDeclared: n.isDeclared, WasSeen: n.lastSeen > 0,
				WasUsual: 2*n.seen > n.lastSeen})
		}
		for _, c := range n.children {
			visit(c)
		}
	}
	visit(&d.field)
	return all
}
