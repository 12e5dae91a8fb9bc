package convert

import (
	"errors"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// Reader reads the values of an Avro or Protobuf schema for a program that only looks at them. It is like ExactDecoder, but accepts
// what a converter refuses because a copy would lose it: Protobuf's unknown fields are skipped, and a decimal may have its own scale.
// A Reader must not be used concurrently, but its outlines may.
type Reader struct {
	avro     *avroCoder
	protobuf *protobufCoder
	err      error
	outlines map[protoreflect.FullName]*Outline // Avro's has no name
}

// Reading is a value that a Reader has read.
type Reading struct {
	Value   any
	Outline *Outline
	Unknown []int // the numbers of Protobuf fields that were skipped, at any depth
}

// NewReader returns a reader. If it cannot read the schema, so say its methods.
func NewReader(s *schema.Schema) *Reader {
	r := &Reader{outlines: map[protoreflect.FullName]*Outline{}}
	var opened coder
	if s.Format() == schema.Avro {
		opened, r.err = avro{exact: true, metadata: true}.open(s, new(cost))
	} else {
		opened, r.err = protobuf{exact: true, isReader: true}.open(s, new(cost))
	}
	r.avro, _ = opened.(*avroCoder)
	r.protobuf, _ = opened.(*protobufCoder)
	return r
}

// Read takes the data that follows the schema id. It ignores a projection that is nil or for another outline.
func (r *Reader) Read(data []byte, p *Projection) (Reading, error) {
	if r.err != nil {
		return Reading{}, r.err
	}
	if r.avro != nil {
		value, err := r.avro.decode(data)
		return Reading{Value: value, Outline: r.avroOutline()}, err
	}
	m, data, err := schema.CutMessagePath(r.protobuf.file, data)
	if err != nil {
		return Reading{}, err
	}
	return r.readMessage(m, data, p)
}

// ReadAs reads Protobuf data of another schema as the message that has a name in Outline.Names.
func (r *Reader) ReadAs(name string, data []byte) (Reading, error) {
	m := r.message(name)
	if m == nil {
		return Reading{}, errors.New("the schema has no such message")
	}
	path := schema.AvroReader{Rest: data}
	levels, err := path.Long()
	for ; levels > 0 && err == nil; levels-- {
		_, err = path.Long()
	}
	if err != nil {
		return Reading{}, err
	}
	return r.readMessage(m, path.Rest, nil)
}

func (r *Reader) readMessage(m protoreflect.MessageDescriptor, data []byte, p *Projection) (Reading, error) {
	value, unknown, err := r.protobuf.decodeMessage(m, data, p)
	if err != nil {
		return Reading{}, err
	}
	return Reading{Value: value, Outline: r.protobufOutline(m), Unknown: unknown}, nil
}

// Outline returns that of an Avro schema, or of the Protobuf message that has a name in Outline.Names. It may return nil.
func (r *Reader) Outline(name string) *Outline {
	if r.err == nil && r.avro != nil {
		return r.avroOutline()
	}
	if m := r.message(name); m != nil {
		return r.protobufOutline(m)
	}
	return nil
}

func (r *Reader) message(name string) (m protoreflect.MessageDescriptor) {
	if r.err != nil || r.protobuf == nil {
		return nil
	}
	messages := r.protobuf.file.Messages()
	for part := range strings.SplitSeq(name, ".") {
		if m = messages.ByName(protoreflect.Name(part)); m == nil {
			return nil
		}
		messages = m.Messages()
	}
	return m
}

func (r *Reader) avroOutline() *Outline {
	if r.outlines[""] == nil {
		r.outlines[""] = r.avro.outline(r.avro.root, r.avro.connect)
	}
	return r.outlines[""]
}

func (r *Reader) protobufOutline(m protoreflect.MessageDescriptor) *Outline {
	if known := r.outlines[m.FullName()]; known != nil {
		return known
	}
	s, err := r.protobuf.schemaOfMain(m)
	if err != nil {
		return nil
	}
	r.outlines[m.FullName()] = messageOutline(m, s)
	return r.outlines[m.FullName()]
}
