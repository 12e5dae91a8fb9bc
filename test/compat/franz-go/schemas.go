package main

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// clients is the number of client libraries that write to each topic: see test/compat/schemaregistry/cases.sh.
const clients = 3

type person struct {
	Name string `avro:"name" json:"name"`
	Age  int32  `avro:"age" json:"age"`
}

const (
	avroText     = `{"type":"record","name":"Person","namespace":"compat","fields":[{"name":"name","type":"string"},{"name":"age","type":"int"}]}`
	jsonText     = `{"title":"Person","type":"object","properties":{"name":{"type":"string"},"age":{"type":"integer"}},"required":["name","age"]}`
	protobufText = "syntax = \"proto3\";\npackage compat;\n\nmessage Person {\n  string name = 1;\n  int32 age = 2;\n}\n"
)

// schemas writes a person record to each topic, using franz-go's sr package. If action is "read", it instead prints the
// person records that all client libraries have written.
func schemas(action, url string) {
	registry, err := sr.NewClient(sr.URLs(url))
	must(err)
	avroSchema := avro.MustParse(avroText)
	for _, f := range []struct {
		schema sr.Schema
		encode func(any) ([]byte, error)
		decode func([]byte, any) error
		index  []int
	}{
		{sr.Schema{Schema: avroText, Type: sr.TypeAvro}, func(v any) ([]byte, error) { return avroSchema.Encode(v) },
			func(b []byte, v any) error { _, err := avroSchema.Decode(b, v); return err }, nil},
		{sr.Schema{Schema: jsonText, Type: sr.TypeJSON}, json.Marshal, json.Unmarshal, nil},
		{sr.Schema{Schema: protobufText, Type: sr.TypeProtobuf}, encodeProtobuf, decodeProtobuf, []int{0}},
	} {
		topic := "people-" + map[sr.SchemaType]string{sr.TypeAvro: "avro", sr.TypeJSON: "json", sr.TypeProtobuf: "protobuf"}[f.schema.Type]
		created, err := registry.CreateSchema(ctx, topic+"-value", f.schema)
		must(err)
		serde := sr.NewSerde(sr.EncodeFn(f.encode), sr.DecodeFn(f.decode))
		options := []sr.EncodingOpt{sr.GenerateFn(func() any { return new(person) })}
		if f.index != nil {
			options = append(options, sr.Index(f.index...))
		}
		serde.Register(created.ID, person{}, options...)
		if action == "write" {
			c := client()
			must(c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: serde.MustEncode(person{"Go", 16})}).FirstErr())
			c.Close()
			continue
		}
		for _, p := range read(topic, serde) {
			fmt.Println(topic[len("people-"):], p)
		}
	}
}

func read(topic string, serde *sr.Serde) (people []string) {
	c := client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer c.Close()
	for len(people) < clients {
		fetches := c.PollFetches(ctx)
		must(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			v, err := serde.DecodeNew(r.Value)
			must(err)
			p := v.(*person)
			people = append(people, fmt.Sprint(p.Name, " ", p.Age))
		})
	}
	slices.Sort(people)
	return people
}

// personType describes the message in protobufText.
var personType = func() protoreflect.MessageDescriptor {
	field := func(name string, number int32, kind descriptorpb.FieldDescriptorProto_Type) *descriptorpb.FieldDescriptorProto {
		return &descriptorpb.FieldDescriptorProto{Name: &name, Number: &number, Type: &kind, Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()}
	}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: proto.String("person.proto"), Package: proto.String("compat"), Syntax: proto.String("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: proto.String("Person"), Field: []*descriptorpb.FieldDescriptorProto{
			field("name", 1, descriptorpb.FieldDescriptorProto_TYPE_STRING), field("age", 2, descriptorpb.FieldDescriptorProto_TYPE_INT32),
		}}},
	}, nil)
	must(err)
	return file.Messages().Get(0)
}()

func encodeProtobuf(v any) ([]byte, error) {
	p, m := v.(person), dynamicpb.NewMessage(personType)
	m.Set(personType.Fields().ByNumber(1), protoreflect.ValueOfString(p.Name))
	m.Set(personType.Fields().ByNumber(2), protoreflect.ValueOfInt32(p.Age))
	return proto.Marshal(m)
}

func decodeProtobuf(b []byte, v any) error {
	m := dynamicpb.NewMessage(personType)
	if err := proto.Unmarshal(b, m); err != nil {
		return err
	}
	*v.(*person) = person{m.Get(personType.Fields().ByNumber(1)).String(), int32(m.Get(personType.Fields().ByNumber(2)).Int())}
	return nil
}
