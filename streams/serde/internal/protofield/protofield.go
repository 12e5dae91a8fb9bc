// Package protofield describes the fields of Protobuf messages, for the serdes with and without a registry.
package protofield

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// maxDepth limits how deep nested fields are described. Their number can grow exponentially.
const maxDepth = 3

// Traits returns the traits for serde.Format. Their paths consist of field numbers, because names are not written.
func Traits(message protoreflect.MessageDescriptor) []string { return traits(message, "", maxDepth) }

func traits(message protoreflect.MessageDescriptor, path string, depth int) (all []string) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		own := fmt.Sprintf("%s.%d", path, field.Number())
		all = append(all, fmt.Sprintf("%s name=%s", own, field.Name()), fmt.Sprintf("%s type=%v", own, field.Kind()))
		if field.Cardinality() == protoreflect.Repeated {
			all = append(all, own+" repeated")
		}
		if field.Message() != nil && depth > 1 {
			all = append(all, traits(field.Message(), own, depth-1)...)
		}
	}
	return all
}
