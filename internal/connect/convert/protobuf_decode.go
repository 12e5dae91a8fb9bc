package convert

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/service/schema/protoplan"
)

func (c *protobufCoder) decode(data []byte) (any, error) {
	m, data, err := schema.CutMessagePath(c.file, data)
	if err != nil {
		return nil, err
	}
	value, _, err := c.decodeMessage(m, data, nil)
	return value, err
}

// decodeMessage also returns the numbers of the fields that it has skipped.
func (c *protobufCoder) decodeMessage(m protoreflect.MessageDescriptor, data []byte, p *Projection) (value any, unknown []int, err error) {
	if c.plan == nil || c.plan.Descriptor != m {
		s, err := c.schemaOfMain(m)
		if err != nil {
			return nil, nil, err
		}
		c.connect, c.plan = s, c.plans.Of(m)
	}
	tree, err := c.plan.Decode(data, protowire.DefaultRecursionLimit)
	if err != nil {
		return nil, nil, err
	}
	defer tree.Release()
	r := protobufReader{tree: tree, projection: p, spent: costOf(data), isReader: c.isReader}
	value, err = r.message(tree.Root, c.connect)
	return value, r.unknown, err
}

// protobufReader converts messages to structs.
type protobufReader struct {
	tree       *protoplan.Tree
	projection *Projection // may be nil
	spent      cost
	isReader   bool  // see Reader
	unknown    []int // the numbers of skipped fields, at any depth
}

// skip notes the fields that a message's schema lacks.
func (r *protobufReader) skip(fields []protoplan.Value) {
	const mostUnknown = 64
	for _, v := range fields {
		if number := int(v.Number()); len(r.unknown) < mostUnknown && !slices.Contains(r.unknown, number) {
			r.unknown = append(r.unknown, number)
		}
	}
}

// message returns a struct for a message. The struct's fields are in the order that schemaOf gives them: first the
// oneofs, then the other fields.
func (r *protobufReader) message(m protoplan.Message, s *connect.Schema) (_ any, err error) {
	if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
		return nil, err
	}
	if unknown := m.Unknown(); r.isReader {
		r.skip(unknown)
	} else if len(unknown) > 0 {
		return nil, fmt.Errorf("field number %d: %w", unknown[0].Number(), errNoField)
	}
	result, isOmitted := r.projection.newStruct(s)
	for i := 0; m.Plan.Oneofs > 0 && i < len(m.Values); i++ {
		if oneof := m.Values[i].Field.Oneof; oneof >= 0 {
			if result.Values[oneof], err = r.union(m.Values[i], s.Fields[oneof].Schema); err != nil {
				return nil, err
			}
		}
	}
	next := m.Plan.Oneofs
	for i := range m.Plan.Fields {
		f := &m.Plan.Fields[i]
		values := m.Cut(f)
		if f.Oneof >= 0 {
			continue
		}
		if isOmitted == nil || !isOmitted[next] {
			if result.Values[next], err = r.field(f, values, s.Fields[next].Schema); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Descriptor.Name(), err)
			}
		}
		next++
	}
	return result, nil
}

// union returns a struct that holds the field of a oneof that is set.
func (r *protobufReader) union(set protoplan.Value, s *connect.Schema) (_ any, err error) {
	if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
		return nil, err
	}
	result, i := connect.NewStruct(s), set.Field.InOneof
	if result.Values[i], err = r.single(set, s.Fields[i].Schema); err != nil {
		return nil, fmt.Errorf("%s: %w", set.Field.Descriptor.Name(), err)
	}
	return result, nil
}

// field takes the values that a message has for a field, which may be none.
func (r *protobufReader) field(f *protoplan.Field, values []protoplan.Value, s *connect.Schema) (_ any, err error) {
	switch {
	case f.IsList:
		list := make([]any, len(values))
		for i, v := range values {
			if list[i], err = r.single(v, s.Items); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return list, nil
	case f.IsMap && s.Keys.Type == connect.TypeString:
		return mapOf[string](r, values, s)
	case f.IsMap:
		return mapOf[any](r, values, s)
	case len(values) > 0:
		return r.single(values[0], s)
	case f.HasPresence:
		return nil, nil
	}
	return fieldScalar(f, f.Default, s)
}

func mapOf[K comparable](r *protobufReader, entries []protoplan.Value, s *connect.Schema) (map[K]any, error) {
	result := make(map[K]any, len(entries))
	for _, entry := range entries {
		parts := r.tree.Message(entry).Values
		key, err := r.single(parts[0], s.Keys)
		if err != nil {
			return nil, err
		}
		if result[key.(K)], err = r.single(parts[1], s.Items); err != nil {
			return nil, err
		}
	}
	return result, nil
}

// single converts the value of a singular field, or one element of a repeated field.
func (r *protobufReader) single(v protoplan.Value, s *connect.Schema) (any, error) {
	switch {
	case v.Field.Message == nil:
		return fieldScalar(v.Field, r.tree.Scalar(v), s)
	case s.Type == connect.TypeStruct:
		return r.message(r.tree.Message(v), s)
	case s.Type == connect.TypeString: // see recursiveName
		text, err := r.tree.JSON(r.tree.Message(v), protoplan.ProtoNames)
		return string(text), err
	}
	return r.logicalMessage(r.tree.Message(v), s)
}

// fieldScalar is like connectScalar, but also converts the number of an enum.
func fieldScalar(f *protoplan.Field, v any, s *connect.Schema) (any, error) {
	number, isEnum := v.(protoreflect.EnumNumber)
	if !isEnum {
		return connectScalar(v, s)
	}
	if symbol := f.Symbol(number); symbol != "" {
		return symbol, nil
	}
	return strconv.Itoa(int(number)), nil // the value was added to the enum in a newer schema
}

// connectScalar converts the integers that Connect lacks, or that s narrows. It returns other values as they are.
func connectScalar(v any, s *connect.Schema) (any, error) {
	switch value := v.(type) {
	case int32:
		switch s.Type {
		case connect.TypeInt8:
			return int8(value), checkRange(s, int64(value))
		case connect.TypeInt16:
			return int16(value), checkRange(s, int64(value))
		}
	case uint32:
		return int64(value), nil
	case uint64:
		if s.Name == connect.DecimalName {
			return connect.Decimal{Unscaled: new(big.Int).SetUint64(value)}, nil
		}
		if value > math.MaxInt64 {
			return nil, fmt.Errorf("the number %d is out of range for int64, the largest integer type of connectors", value)
		}
		return int64(value), nil
	}
	return v, nil
}

func (r *protobufReader) logicalMessage(m protoplan.Message, s *connect.Schema) (any, error) {
	numbers := map[string]int{}
	var unscaled []byte
	for i := range m.Plan.Fields {
		f := &m.Plan.Fields[i]
		values := m.Cut(f)
		if len(values) == 0 || f.IsList || f.Message != nil {
			continue
		}
		switch value := r.tree.Scalar(values[0]).(type) {
		case int32:
			numbers[string(f.Descriptor.Name())] = int(value)
		case int64:
			numbers[string(f.Descriptor.Name())] = int(value)
		case []byte:
			unscaled = value
		}
	}
	if s.Name != connect.DecimalName {
		return schema.TimeOf(m.Plan.Descriptor.FullName(), numbers)
	}
	d := DecimalOf(unscaled, numbers["scale"])
	if r.isReader {
		if err := r.spent.add(max(d.Scale, -d.Scale)); err != nil { // its text has that many digits
			return nil, err
		}
	}
	scale, err := scaleOf(s)
	if err != nil && r.isReader {
		return d, nil
	} else if err != nil {
		return nil, err
	}
	result, ok := Rescale(d, scale)
	if !ok && r.isReader {
		return d, nil
	} else if !ok {
		return nil, fmt.Errorf("the decimal number %s has more than %d decimal places, which is the scale in the schema", d, scale)
	}
	return result, nil
}
