package schema

import (
	"encoding/binary"
	"errors"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// A serializer writes a zero byte, the schema's id in four bytes, and then the data. Protobuf data begins with the path
// to its message type: the length of the path, the index of the outermost message in the file, and the index of each
// nested message in its parent. A single 0 stands for the first message in the file.

// ErrMismatch means that data is truncated, or was written with another schema.
var ErrMismatch = errors.New("the value is corrupt or does not match its schema")

// AppendID appends the bytes that a key or value with the given schema id begins with.
func AppendID(b []byte, id int) []byte {
	return binary.BigEndian.AppendUint32(append(b, 0), uint32(id))
}

// CutID returns the schema id that a key or value begins with, and the data that follows it.
func CutID(b []byte) (id int, data []byte, ok bool) {
	if len(b) < 5 || b[0] != 0 {
		return 0, nil, false
	}
	return int(int32(binary.BigEndian.Uint32(b[1:]))), b[5:], true
}

// AppendMessagePath appends the path to a message type in its file.
func AppendMessagePath(b []byte, m protoreflect.MessageDescriptor) []byte {
	if _, nested := m.Parent().(protoreflect.MessageDescriptor); !nested && m.Index() == 0 {
		return append(b, 0)
	}
	var indexes []int
	for ok := true; ok; m, ok = m.Parent().(protoreflect.MessageDescriptor) {
		indexes = append(indexes, m.Index())
	}
	b = AppendLong(b, int64(len(indexes)))
	for _, i := range slices.Backward(indexes) {
		b = AppendLong(b, int64(i))
	}
	return b
}

// CutMessagePath returns the message type that Protobuf data begins with, and the encoded message that follows it.
func CutMessagePath(file protoreflect.FileDescriptor, data []byte) (m protoreflect.MessageDescriptor, rest []byte, err error) {
	r := AvroReader{Rest: data} // the numbers have the encoding of Avro's long
	messages := file.Messages()
	levels, err := r.Long()
	if err != nil || levels < 0 || messages.Len() == 0 {
		return nil, nil, ErrMismatch
	}
	for m = messages.Get(0); levels > 0; levels-- {
		i, err := r.Index(messages.Len())
		if err != nil {
			return nil, nil, err
		}
		m = messages.Get(i)
		messages = m.Messages()
	}
	return m, r.Rest, nil
}
