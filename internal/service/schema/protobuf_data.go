package schema

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema/protoplan"
)

// typeKey is the member that names the type of a message, as in the JSON of google.protobuf.Any.
const typeKey = "@type"

func (f *protobufFile) decode(data []byte, form Form) ([]byte, error) {
	m, data, err := CutMessagePath(f, data)
	if err != nil {
		return nil, err
	}
	tree, err := f.plans.Load().Of(m).Decode(data, maxDepth)
	if err != nil {
		return nil, err
	}
	defer tree.Release()
	shown, err := tree.JSON(tree.Root, protoplan.JSONNames)
	if err != nil {
		return nil, err
	}
	if first := m.FullName() == f.Messages().Get(0).FullName(); form == Standard || first && !f.hasLogical() {
		return shown, nil
	}
	v, err := parseData(shown)
	if err == nil {
		v, err = rewriteLogical(m, v, nil, showLogical)
	}
	if err != nil {
		return nil, err
	}
	if m.FullName() != f.Messages().Get(0).FullName() && v.kind == object {
		v = &value{kind: object, keys: slices.Insert(v.keys, 0, typeKey),
			items: slices.Insert(v.items, 0, &value{kind: text, text: string(m.FullName())})}
	}
	return v.appendTo(nil, false), nil
}

// position matches the prefix of protojson error messages, whose white space varies at random.
var position = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^proto:[ \x{a0}]*(\(line \d+:\d+\): )?`)
})

func (f *protobufFile) encode(text []byte, form Form) (_ []byte, err error) {
	if f.Messages().Len() == 0 {
		return nil, errors.New("the schema has no message")
	}
	m := f.Messages().Get(0)
	if form == Readable {
		if m, text, err = f.standard(text); err != nil {
			return nil, err
		}
	}
	message := dynamicpb.NewMessage(m)
	if err := (protojson.UnmarshalOptions{RecursionLimit: maxDepth, Resolver: f.types()}).Unmarshal(text, message); err != nil {
		return nil, errors.New(position().ReplaceAllString(err.Error(), ""))
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(AppendMessagePath(nil, m), message)
}

// standard converts a message from the Readable to the Standard form, and returns its type.
func (f *protobufFile) standard(readable []byte) (protoreflect.MessageDescriptor, []byte, error) {
	v, err := parseData(readable)
	if err != nil {
		return nil, nil, err
	}
	m := f.Messages().Get(0)
	if i, named := v.index[typeKey]; named && m.FullName() != "google.protobuf.Any" {
		if m, named = f.FindDescriptorByName(protoreflect.FullName(v.items[i].textOr(""))).(protoreflect.MessageDescriptor); !named {
			return nil, nil, fmt.Errorf("invalid %s %v: use the full name of a message in the schema", typeKey, preview{v.items[i]})
		}
		v = &value{kind: object, keys: slices.Delete(v.keys, i, i+1), items: slices.Delete(v.items, i, i+1)}
	}
	if v, err = rewriteLogical(m, v, nil, parseLogical); err != nil {
		return nil, nil, err
	}
	return m, v.appendTo(nil, false), nil
}

// messageTypes finds the extensions of a schema, and the types that a google.protobuf.Any can hold: those of the
// schema, and the well-known types.
type messageTypes struct {
	linker.Resolver
}

func (f *protobufFile) types() messageTypes { return messageTypes{linker.ResolverFromFile(f.Result)} }

// FindMessageByURL implements protoregistry.MessageTypeResolver.
func (t messageTypes) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	found, err := t.Resolver.FindMessageByURL(url)
	if err != nil && strings.Contains(url, "google.protobuf.") {
		return protoregistry.GlobalTypes.FindMessageByURL(url)
	}
	return found, err
}
