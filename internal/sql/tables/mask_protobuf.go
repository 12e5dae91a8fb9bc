package tables

// The console shows Protobuf as its JSON, which has another structure than the columns for types such as Struct and Any. A mask
// that reaches into one of them would miss its column.

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// freeFormMessages have any names in JSON.
var freeFormMessages = []protoreflect.FullName{"google.protobuf.Any", "google.protobuf.Struct", "google.protobuf.Value",
	"google.protobuf.ListValue"}

// GuardSchemas returns the Cluster.Schemas for a cluster with masks. It refuses a schema in which a mask would miss its column, and
// names the rule to add. Unlike a look at the sample, it sees the schema of every record. Like a decoder, it modifies Protobuf
// schemas, so each call of schemas must return a new one.
func GuardSchemas(schemas browse.Schemas, rules []browse.MaskRule) browse.Schemas {
	if schemas == nil || !browse.MasksUserData(rules) {
		return schemas
	}
	return func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		s, err := schemas(ctx, of)
		if err != nil || s == nil || s.Format() != schema.Protobuf {
			return s, err
		}
		dash := strings.LastIndexByte(of.Subject, '-') // a record's subject is TOPIC-key or TOPIC-value
		topic, root := of.Subject[:max(dash, 0)], of.Subject[dash+1:]
		file, err := s.Protobuf()
		if err != nil {
			return nil, err
		}
		masks := protobufMasks(browse.MaskedFields(rules, topic))
		if place := masks.missedIn(file.Messages(), root); place != nil {
			return nil, fmt.Errorf("console.mask hides a field that SQL finds under another name; add the rule %s:%s", topic, strings.Join(place, "."))
		}
		return s, nil
	}
}

// protobufMasks are the masks of one topic. Its methods return a place that they hide in JSON but not as a column, or nil.
type protobufMasks [][]string

// missedIn looks at all messages of a file, because a record chooses its own.
func (masks protobufMasks) missedIn(messages protoreflect.MessageDescriptors, root string) []string {
	for i := range messages.Len() {
		for _, mask := range masks {
			if mask[0] != root {
				continue
			}
			if place := masks.missedBelow(messages.Get(i), mask, []string{root}); place != nil {
				return place
			}
		}
		if place := masks.missedIn(messages.Get(i).Messages(), root); place != nil {
			return place
		}
	}
	return nil
}

// missedBelow follows a mask from a place that has a message, or nil for anything else.
func (masks protobufMasks) missedBelow(message protoreflect.MessageDescriptor, mask, place []string) []string {
	rest := mask[len(place):]
	switch {
	case message == nil || len(rest) == 0 || message.IsMapEntry():
		return nil
	case slices.Contains(freeFormMessages, message.FullName()):
		return masks.unlessCovered(place)
	}
	// A date or a decimal is one column. IsMasked takes that for a parent only if the mask names it.
	isOneColumn := strings.HasPrefix(string(message.FullName()), "google.") || strings.HasSuffix(string(message.Name()), "Decimal")
	for i := range message.Fields().Len() {
		f := message.Fields().Get(i)
		switch {
		case !covers(rest[0], string(f.Name())):
		case isOneColumn && mask[len(place)-1] == "*":
			return masks.unlessCovered(place)
		default:
			if missed := masks.missedBelow(f.Message(), mask, append(slices.Clip(place), string(f.Name()))); missed != nil {
				return missed
			}
		}
	}
	return nil
}

func (masks protobufMasks) unlessCovered(place []string) []string {
	if slices.ContainsFunc(masks, func(mask []string) bool { return len(mask) <= len(place) && overlap(mask, place) }) {
		return nil
	}
	return place
}
