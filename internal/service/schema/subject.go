package schema

import (
	"fmt"
	"strings"
)

// Strategy is how serializers choose the subject for a schema. Its value is the name of the corresponding class in
// Confluent's serializers.
type Strategy string

// The strategies that serializers offer. TopicName is the default.
const (
	TopicName       Strategy = "TopicNameStrategy"       // TOPIC-key or TOPIC-value
	RecordName      Strategy = "RecordNameStrategy"      // the type name
	TopicRecordName Strategy = "TopicRecordNameStrategy" // TOPIC-TYPE
)

// ParseStrategy parses a class name, with or without its package. The empty string means TopicName.
func ParseStrategy(class string) (Strategy, error) {
	switch s := Strategy(class[strings.LastIndexByte(class, '.')+1:]); s {
	case "":
		return TopicName, nil
	case TopicName, RecordName, TopicRecordName:
		return s, nil
	}
	return "", fmt.Errorf("unknown strategy %q: use %s, %s or %s", class, TopicName, RecordName, TopicRecordName)
}

// Subject returns the subject for the keys or values of a topic. typeName is the result of Schema.TypeName. Unnamed
// types fall back to the TopicName strategy.
func (s Strategy) Subject(topic string, key bool, typeName string) string {
	switch {
	case s == RecordName && typeName != "":
		return typeName
	case s == TopicRecordName && typeName != "":
		return topic + "-" + typeName
	case key:
		return topic + "-key"
	}
	return topic + "-value"
}

// TypeName returns the full name of the record or message that the schema describes, the title of a JSON Schema, or "".
func (s *Schema) TypeName() string { return s.rules.typeName() }

func (s *avroSchema) typeName() string { return s.root.Name() }

func (f *protobufFile) typeName() string {
	if f.Messages().Len() == 0 {
		return ""
	}
	return string(f.Messages().Get(0).FullName())
}

func (s *jsonSchema) typeName() string {
	title, _ := s.document.str("title")
	return title
}
