package protobuf

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestGeneratedMessagesHaveTheirIndexes(t *testing.T) {
	expectRoundTrip(t, &apipb.Api{Name: "first", Methods: []*apipb.Method{{Name: "m"}}}, 0)
	expectRoundTrip(t, &apipb.Mixin{Name: "third"}, 2, 4)
	expectRoundTrip(t, &descriptorpb.DescriptorProto_ReservedRange{Start: proto.Int32(1)}, 4, 4, 2)
}

func expectRoundTrip[T proto.Message](t *testing.T, message T, indexes ...byte) {
	t.Helper()
	client := registrytest.Start(t).Client
	data, err := Must[T](client).Encode(nil, message)
	check(t, err)
	want, err := proto.MarshalOptions{}.MarshalAppend(append([]byte{0, 0, 0, 0, 1}, indexes...), message)
	check(t, err)
	got, err := Must[T](client).Decode(data)
	if err != nil || !proto.Equal(got, message) || !bytes.Equal(data, want) {
		t.Errorf("wrote %x, want %x; read %v, %v", data, want, got, err)
	}
}

// dynamic returns an empty message with the given fields, and its serde. Its file imports another.
func dynamic(t *testing.T, g *registrytest.Registry, name, fields string) (*dynamicpb.Message, serde.Serde[*dynamicpb.Message]) {
	t.Helper()
	money, err := remote.Parse(schema.Protobuf, "shop/money.proto", `syntax = "proto3"; message Money { int64 cents = 1; }`)
	check(t, err)
	text := `syntax = "proto3"; import "shop/money.proto"; message ` + name + ` {` + fields + `}`
	source, err := remote.Parse(schema.Protobuf, "order.proto", text, money)
	check(t, err)
	file, err := source.Schema.Protobuf()
	check(t, err)
	message := dynamicpb.NewMessage(file.Messages().ByName(protoreflect.Name(name)))
	s, err := NewLike(g.Client, message)
	check(t, err)
	return message, s
}

func TestChangedFieldIsExactOrAnError(t *testing.T) {
	g := registrytest.Start(t)
	for _, c := range []struct{ writer, reader, value, want string }{
		{`Money a = 1; string b = 2;`, `Money a = 1;`, `{"a":{"cents":5},"b":"x"}`, `{"a":{"cents":5}}`},
		{`int32 a = 1;`, `int64 b = 1; optional bool c = 2;`, `{"a":-5}`, `{"b":-5}`},
		{`int64 a = 1;`, `int32 a = 1;`, `{"a":5}`, `{"a":5}`},
		{`int64 a = 1;`, `int32 a = 1;`, `{"a":4294967296}`, `field Order.a: the value 4294967296 does not fit int32`},
		{`repeated int32 a = 1;`, `repeated uint32 a = 1;`, `{"a":[1,-1]}`, `does not fit uint32`},
		{`map<string, uint64> a = 1;`, `map<string, bool> a = 1;`, `{"a":{"k":2}}`, `does not fit bool`},
		{`Money a = 1;`, `message M { int32 c = 1; } M a = 1;`, `{"a":{"cents":4294967296}}`, `does not fit int32`},
		{`sint32 a = 1;`, `int32 a = 1;`, `{"a":1}`, `cannot read sint32 into int32`},
		{`string a = 1;`, `int32 a = 1;`, `{"a":"1"}`, `cannot read string into int32`},
		{`repeated int32 a = 1;`, `int32 a = 1;`, `{"a":[1,2]}`, `cannot read a repeated field`},
	} {
		written, writer := dynamic(t, g, "Order", c.writer)
		check(t, protojson.Unmarshal([]byte(c.value), written))
		data, err := writer.Encode(nil, written)
		check(t, err)
		want, reader := dynamic(t, g, "Order", c.reader)
		got, err := reader.Decode(data)
		isRightValue := err == nil && protojson.Unmarshal([]byte(c.want), want) == nil && proto.Equal(got, want)
		isRightError := err != nil && strings.Contains(err.Error(), c.want) && !errors.Is(err, serde.ErrUnavailable)
		if !isRightValue && !isRightError {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestOtherMessageIsRefused(t *testing.T) {
	g := registrytest.Start(t)
	refund, writer := dynamic(t, g, "Refund", "")
	_, reader := dynamic(t, g, "Order", "")
	data, err := serde.ForTopic(writer, "events", false).Encode(nil, refund)
	check(t, err)
	if _, err := reader.Decode(data); err == nil || !strings.Contains(err.Error(), "is a Refund") {
		t.Errorf("got %v", err)
	}
	if _, err := reader.Encode(nil, refund); err == nil {
		t.Error("a refund is written as an order")
	}
	if _, err := writer.Decode(append(data[:5], 2, 40)); !errors.Is(err, schema.ErrMismatch) {
		t.Errorf("an index out of range: got %v", err)
	}
}
