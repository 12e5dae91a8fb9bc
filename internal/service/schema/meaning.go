package schema

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Meaning says which parts of a decoded value are times and decimals. The JSON does not say so: Debezium's timestamp is
// a bare number there, and only a name in the schema gives its unit. A Meaning is immutable and may be recursive. Nil
// stands for a value about which nothing is known.
type Meaning struct {
	notation notation
	unit     TimeUnit
	local    bool // a timestamp has no time zone
	scale    int  // of a scaledDecimal
	latin1   bool // bytes are characters, as in Avro, and not base64
	implicit bool // the JSON leaves out a zero, as Protobuf's does

	members map[string]*Meaning
	items   *Meaning // of an array or a map
}

// notation is how the JSON expresses a value.
type notation byte

const (
	container       notation = iota
	quotedInteger            // a 64-bit integer of Protobuf that has no unit
	countedTime              // a number of units
	avroTime                 // text that Decode has made of a number of units, or else that number
	textTime                 // ISO 8601
	zonedClock               // a time of day with an offset
	scaledDecimal            // a number, or the bytes of the unscaled number
	variableDecimal          // an object with the scale and those bytes
	plain                    // neither a time nor a decimal
)

// These describe values whose type differs between records, and all their parts. The JSON does not name the branch of an
// Avro union, so only the times that Decode has shown can be recognized in it.
var anyValue, anyAvroTime = varying(plain), varying(avroTime)

func varying(n notation) *Meaning {
	m := &Meaning{notation: n}
	m.items = m
	return m
}

// Varies reports whether other records with the same schema can have another type in this place.
func (m *Meaning) Varies() bool { return m == anyValue || m == anyAvroTime }

const (
	connectPrefix       = "org.apache.kafka.connect.data."
	debeziumPrefix      = "io.debezium.time."
	variableDecimalName = "io.debezium.data.VariableScaleDecimal"
)

// namedMeanings contains the logical types of Kafka Connect and Debezium.
var namedMeanings = map[string]Meaning{
	connectPrefix + "Date":            {notation: countedTime, unit: Days},
	connectPrefix + "Time":            {notation: countedTime, unit: ClockMillis},
	connectPrefix + "Timestamp":       {notation: countedTime, unit: Millis},
	connectPrefix + "Decimal":         {notation: scaledDecimal},
	debeziumPrefix + "Date":           {notation: countedTime, unit: Days},
	debeziumPrefix + "Time":           {notation: countedTime, unit: ClockMillis},
	debeziumPrefix + "MicroTime":      {notation: countedTime, unit: ClockMicros},
	debeziumPrefix + "NanoTime":       {notation: countedTime, unit: ClockNanos},
	debeziumPrefix + "MicroDuration":  {notation: countedTime, unit: ClockMicros},
	debeziumPrefix + "NanoDuration":   {notation: countedTime, unit: ClockNanos},
	debeziumPrefix + "Timestamp":      {notation: countedTime, unit: Millis, local: true},
	debeziumPrefix + "MicroTimestamp": {notation: countedTime, unit: Micros, local: true},
	debeziumPrefix + "NanoTimestamp":  {notation: countedTime, unit: Nanos, local: true},
	debeziumPrefix + "ZonedTimestamp": {notation: textTime},
	debeziumPrefix + "IsoDate":        {notation: textTime},
	debeziumPrefix + "IsoTime":        {notation: textTime},
	debeziumPrefix + "IsoTimestamp":   {notation: textTime},
	debeziumPrefix + "Interval":       {notation: textTime},
	debeziumPrefix + "ZonedTime":      {notation: zonedClock},
	variableDecimalName:               {notation: variableDecimal},
}

// named returns the meaning of a logical type, or nil. The type's parameters may be nil.
func named(name string, parameters *value) *Meaning {
	m, known := namedMeanings[name]
	if !known {
		return nil
	}
	if m.notation == scaledDecimal {
		var text string
		parameters.read("scale", &text)
		scale, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return nil
		}
		m.scale = int(scale)
	}
	return &m
}

// Member returns the meaning of an object's member. With an empty name, it returns that of an array's elements.
func (m *Meaning) Member(name string) *Meaning {
	if m == nil {
		return nil
	}
	if member, declared := m.members[name]; declared {
		return member
	}
	return m.items
}

// IsScalar reports whether m describes the value itself, and not only its parts.
func (m *Meaning) IsScalar() bool { return m != nil && m.notation != container }

// OmitsZero reports whether the value is 0 if the JSON lacks it.
func (m *Meaning) OmitsZero() bool { return m != nil && m.implicit }

// meanings holds the meanings of a schema's types, which are built when they are first needed.
type meanings struct {
	mu    sync.Mutex
	known map[any]*Meaning // by *avroType, protoreflect.FullName or *jsonSchema
}

// Meaning returns the meaning of the JSON that Decode returns for data.
func (s *Schema) Meaning(data []byte) *Meaning {
	all := &s.meanings
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.known == nil {
		all.known = map[any]*Meaning{}
	}
	switch parsed := s.rules.(type) {
	case *avroSchema:
		return all.ofAvro(parsed.root)
	case *protobufFile:
		if message, _, err := CutMessagePath(parsed, data); err == nil {
			return all.ofMessage(message)
		}
	case *jsonSchema:
		if all.known[parsed] == nil {
			all.known[parsed] = jsonSchemaMeaning(parsed.document)
		}
		return all.known[parsed]
	}
	return nil
}

func (all *meanings) ofAvro(t *avroType) *Meaning {
	if m := all.known[t]; m != nil {
		return m
	}
	switch l := t.logical; {
	case l.valid && l.Unit.IsTime():
		return &Meaning{notation: avroTime, unit: l.Unit}
	case l.valid && l.Name == "decimal":
		return &Meaning{notation: scaledDecimal, scale: l.Scale, latin1: true}
	case t.kind == "union" && t.only() >= 0:
		return all.ofAvro(t.types[t.only()])
	case t.kind == "union":
		mayHoldTime := func(branch *avroType) bool {
			return branch.logical.Unit.IsTime() || len(branch.fields)+len(branch.types) > 0
		}
		if slices.ContainsFunc(t.types, mayHoldTime) {
			return anyAvroTime
		}
		return anyValue
	case t.kind == "array" || t.kind == "map":
		return &Meaning{items: all.ofAvro(t.types[0])}
	}
	name := t.Name()
	t.Property("connect.name", &name)
	if m := named(name, nil); m != nil {
		m.latin1 = true
		return m
	}
	if len(t.fields) == 0 {
		return nil
	}
	m := &Meaning{members: map[string]*Meaning{}}
	all.known[t] = m
	for _, f := range t.fields {
		m.members[f.name] = all.ofAvro(f.typ)
	}
	return m
}

func (all *meanings) ofMessage(message protoreflect.MessageDescriptor) *Meaning {
	switch name := message.FullName(); {
	case all.known[name] != nil:
		return all.known[name]
	case name == DecimalMessage:
		return &Meaning{notation: scaledDecimal}
	case name == DateMessage || name == TimeMessage || name == TimestampMessage:
		return &Meaning{notation: textTime}
	case name == "google.protobuf.Int64Value" || name == "google.protobuf.UInt64Value":
		return &Meaning{notation: quotedInteger}
	case name == "google.protobuf.Struct" || name == "google.protobuf.Value" || name == "google.protobuf.ListValue":
		return anyValue
	case name.Parent() == "google.protobuf": // their JSON does not follow their fields
		return nil
	case name.Name() == "VariableScaleDecimal": // converters nest it in the row's message
		return named(variableDecimalName, nil)
	}
	m := &Meaning{members: map[string]*Meaning{}}
	all.known[message.FullName()] = m
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		member := all.ofField(f)
		if f.IsList() || f.IsMap() {
			member = &Meaning{items: member}
		}
		m.members[f.JSONName()] = member
	}
	return m
}

// ofField returns the meaning of a field, or of its elements.
func (all *meanings) ofField(f protoreflect.FieldDescriptor) *Meaning {
	if m := named(connectName(f), nil); m != nil {
		m.implicit = m.notation == countedTime && !f.HasPresence() && f.Cardinality() != protoreflect.Repeated
		return m
	}
	if f.IsMap() {
		f = f.MapValue()
	}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return all.ofMessage(f.Message())
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return &Meaning{notation: quotedInteger}
	}
	return nil
}

var connectNamePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`"connect\.name"[\s,]*value[\s:]*"([\w.]+)"|"([\w.]+)"[\s,]*key[\s:]*"connect\.name"`)
})

// connectName returns the logical type in the option confluent.field_meta. It reads the option's text, because
// interpreting options would modify a schema that other goroutines use.
func connectName(f protoreflect.FieldDescriptor) string {
	options, _ := f.Options().(*descriptorpb.FieldOptions)
	for _, option := range options.GetUninterpretedOption() {
		if found := connectNamePattern().FindStringSubmatch(option.GetAggregateValue()); found != nil {
			return found[1] + found[2]
		}
	}
	return ""
}

// jsonSchemaMeaning reads a schema as JsonSchemaConverter writes it.
func jsonSchemaMeaning(v *value) *Meaning {
	if v == nil {
		return anyValue
	}
	if m := named(v.get("title").textOr(""), v.get("connect.parameters")); m != nil {
		return m
	}
	if union := v.get("oneOf"); union != nil && len(union.items) == 2 {
		isNull := func(branch *value) bool { return branch.get("type").textOr("") == "null" }
		if i := slices.IndexFunc(union.items, isNull); i >= 0 {
			return jsonSchemaMeaning(union.items[1-i])
		}
	}
	if cmp.Or(v.get("properties"), v.get("items"), v.get("additionalProperties")) == nil && v.get("type").textOr("") == "" {
		return anyValue
	}
	m := &Meaning{items: jsonSchemaMeaning(cmp.Or(v.get("items"), v.get("additionalProperties")))}
	if properties := v.get("properties"); properties != nil {
		m.members = map[string]*Meaning{}
		for i, name := range properties.keys {
			m.members[name] = jsonSchemaMeaning(properties.items[i])
		}
	}
	return m
}

// EnvelopeMeaning returns the meaning of {"schema": …, "payload": …}, which JsonConverter writes, given the text of the
// first member. It returns nil if that is not a schema.
func EnvelopeMeaning(described []byte) *Meaning {
	if len(described) > MaxBytes {
		return nil
	}
	v, err := parseData(described)
	if err != nil || v.get("type") == nil {
		return nil
	}
	return &Meaning{members: map[string]*Meaning{"payload": payloadMeaning(v)}}
}

func payloadMeaning(v *value) *Meaning {
	if v == nil {
		return nil
	}
	if m := named(v.get("name").textOr(""), v.get("parameters")); m != nil {
		return m
	}
	m := &Meaning{items: payloadMeaning(cmp.Or(v.get("items"), v.get("values")))}
	if fields := v.get("fields"); fields != nil {
		m.members = map[string]*Meaning{}
		for _, f := range fields.items {
			m.members[f.get("field").textOr("")] = payloadMeaning(f)
		}
	}
	return m
}
