package convert

import "github.com/gregorhq/gregor/connect"

// Projection lets a Reader leave nil in the fields of a Protobuf message that its caller does not need. Each reading with a
// projection overwrites the struct of the one before.
type Projection struct {
	result    *connect.Struct
	isOmitted []bool // for each of its fields
}

// Project returns a projection for the records with this outline. isNeeded takes an index in the outline's schema. The projection
// omits only fields whose conversion cannot fail, so it does not change which records are valid.
func (o *Outline) Project(isNeeded func(index int) bool) *Projection {
	p := &Projection{connect.NewStruct(o.Schema), make([]bool, len(o.Schema.Fields))}
	for _, f := range o.Fields {
		p.isOmitted[f.index] = f.inOneof < 0 && !isNeeded(f.index) && !f.Type.mayFail()
	}
	return p
}

// mayFail reports whether protobufReader may reject a value, or find unknown fields in it.
func (o *Outline) mayFail() bool {
	switch o.Kind {
	case ArrayKind:
		return o.Parts[0].mayFail()
	case RecordKind, MapKind, opaqueKind:
		return true
	case "uint64", "fixed64":
		return o.Schema.Name != connect.DecimalName
	}
	return o.Schema.Type == connect.TypeInt8 || o.Schema.Type == connect.TypeInt16
}

// newStruct returns an empty struct, and which of its fields to omit, or nil. The projection can be nil.
func (p *Projection) newStruct(s *connect.Schema) (_ *connect.Struct, isOmitted []bool) {
	if p == nil || p.result.Schema != s {
		return connect.NewStruct(s), nil
	}
	clear(p.result.Values)
	return p.result, p.isOmitted
}
