// Package protobuf provides serdes for Protobuf with a schema registry, in Confluent's wire format.
//
// A serde registers the file that defines its message, and the files that it imports. It reads every version of that
// message. It drops fields that the Go type lacks, and fails if the value of a retyped field does not fit.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/internal/protofield"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

// New returns a [serde.Remote] for a generated message type, such as *pb.Order. The serde is safe for concurrent use.
// New does not contact the registry.
func New[T proto.Message](client *registry.Client) (serde.Serde[T], error) {
	var zero T
	t := reflect.TypeFor[T]()
	if t.Kind() != reflect.Pointer || t == reflect.TypeFor[*dynamicpb.Message]() {
		return nil, fmt.Errorf("protobuf: %v is not a generated message type: use NewLike", t)
	}
	return NewLike(client, zero)
}

// Must is like [New], but panics if it fails.
func Must[T proto.Message](client *registry.Client) serde.Serde[T] {
	s, err := New[T](client)
	if err != nil {
		panic(err)
	}
	return s
}

// NewLike is like [New], but takes the type from a message, which can be a *dynamicpb.Message.
func NewLike[T proto.Message](client *registry.Client, sample T) (serde.Serde[T], error) {
	own := sample.ProtoReflect().Type()
	s, err := newSerde[T](client, own)
	if err != nil {
		return nil, fmt.Errorf("protobuf: serde for %s: %w", own.Descriptor().FullName(), err)
	}
	return s, nil
}

func newSerde[T proto.Message](client *registry.Client, own protoreflect.MessageType) (serde.Serde[T], error) {
	name := own.Descriptor().FullName()
	source, err := sourceOf(own.Descriptor().ParentFile(), map[string]*remote.Source{})
	if err != nil {
		return nil, err
	}
	// The indexes refer to the registered text, which can order nested messages and maps differently.
	file, err := source.Schema.Protobuf()
	if err != nil {
		return nil, err
	}
	registered := findMessage(file.Messages(), name)
	if registered == nil {
		return nil, errors.New("its file does not define the message")
	}
	indexes := schema.AppendMessagePath(nil, registered)
	return remote.NewSerde((*remote.Client)(client), remote.Codec[T]{
		Name:   "protobuf",
		Fields: fieldsOf(own.Descriptor()),
		Traits: protofield.Traits(own.Descriptor()),
		Source: source,
		Encode: func(dst []byte, v T) ([]byte, error) {
			if any(v) == nil || v.ProtoReflect().Descriptor() != own.Descriptor() {
				return nil, fmt.Errorf("the message does not have the serde's type, %s", name)
			}
			return proto.MarshalOptions{Deterministic: true}.MarshalAppend(append(dst, indexes...), v)
		},
		Resolve: func(writer *schema.Schema) (remote.Decoder[T], error) { return resolve[T](writer, own) },
	})
}

// sourceOf converts a file and its imports. Known has the files that are already converted, by path.
func sourceOf(file protoreflect.FileDescriptor, known map[string]*remote.Source) (*remote.Source, error) {
	if source := known[file.Path()]; source != nil {
		return source, nil
	}
	var imports []*remote.Source
	for i := range file.Imports().Len() {
		imported := file.Imports().Get(i)
		if isBuiltIn(imported.Path()) {
			continue
		}
		source, err := sourceOf(imported.FileDescriptor, known)
		if err != nil {
			return nil, fmt.Errorf("import %q: %w", imported.Path(), err)
		}
		imports = append(imports, source)
	}
	compiled, err := proto.Marshal(protodesc.ToFileDescriptorProto(file))
	if err != nil {
		return nil, err
	}
	source, err := remote.Parse(schema.Protobuf, file.Path(), base64.StdEncoding.EncodeToString(compiled), imports...)
	known[file.Path()] = source
	return source, err
}

// isBuiltIn reports whether registries know a file without a reference.
func isBuiltIn(path string) bool {
	isGoogle := strings.HasPrefix(path, "google/protobuf/") || strings.HasPrefix(path, "google/type/")
	return isGoogle || path == "confluent/meta.proto" || path == "confluent/type/decimal.proto"
}

func findMessage(messages protoreflect.MessageDescriptors, name protoreflect.FullName) protoreflect.MessageDescriptor {
	for i := range messages.Len() {
		message := messages.Get(i)
		if message.FullName() == name {
			return message
		}
		if nested := findMessage(message.Messages(), name); nested != nil {
			return nested
		}
	}
	return nil
}

// fieldsOf returns the fields for serde.Format. The name of the message stands for its indexes.
func fieldsOf(message protoreflect.MessageDescriptor) []string {
	fields := []string{"(message) " + string(message.FullName())}
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		fields = append(fields, fmt.Sprintf(".%s %v", field.Name(), field.Kind()))
	}
	return fields
}
