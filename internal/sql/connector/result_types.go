package connector

import (
	"bytes"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// resultTypes adds the header with their types to the results of one task, as they leave its last step.
type resultTypes struct {
	convert.Types // zero if the results have no such header
	writer        convert.TypeWriter
	text          []byte

	hasRests bool
	widened  map[string]*connect.Schema // by the names of the fields after the columns
	names    []byte
}

func (q *query) newResultTypes() *resultTypes {
	return &resultTypes{Types: q.ResultTypes(q.format), hasRests: q.Rests != nil}
}

// addTo returns the headers for a result, which is nil for a tombstone.
func (t *resultTypes) addTo(headers []streams.Header, key []byte, result row) []streams.Header {
	if t.Key == nil || !bytes.HasPrefix(key, []byte("{")) {
		return headers
	}
	parts := connect.Record{Key: true} // the writer only needs to know which parts there are
	t.text = t.text[:0]
	if result != nil {
		t.text, parts.Value = append(t.text, result[0].Text()...), true
	}
	types := t.Types
	if t.hasRests && result != nil {
		types.Value = t.schemaOf(t.text)
	}
	header := t.writer.Header(&parts, types, key, t.text)
	if header == nil {
		return headers
	}
	return append(slices.Clip(headers), streams.Header{Key: batch.TypesHeader, Value: header})
}

// schemaOf returns the schema of a result that may have more fields than columns. Those can have any JSON.
func (t *resultTypes) schemaOf(object []byte) *connect.Schema {
	const mostSchemas = 256
	var more []connect.Field
	count := 0
	t.names = t.names[:0]
	_ = jsonscan.Members(object, func(name, _ []byte) error { // the query has written it
		if count++; count > len(t.Value.Fields) {
			more = append(more, connect.Field{Name: string(name), Schema: anyJSON})
			t.names = value.AppendQuoted(t.names, string(name))
		}
		return nil
	})
	if more == nil {
		return t.Value
	}
	if t.widened == nil || len(t.widened) >= mostSchemas {
		t.widened = map[string]*connect.Schema{}
	}
	if t.widened[string(t.names)] == nil {
		widened := *t.Value
		widened.Fields = slices.Concat(widened.Fields, more)
		t.widened[string(t.names)] = &widened
	}
	return t.widened[string(t.names)]
}

var anyJSON = func() *connect.Schema {
	s := convert.AnyJSONSchema()
	s.Optional = true
	return s
}()
