package connector

import (
	"bytes"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	batch "github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/streams"
)

// resultTypes adds the header with their types to the results of one task, as they leave its last step.
type resultTypes struct {
	convert.Types // zero if the results have no such header
	writer        convert.TypeWriter
	text          []byte
}

func (q *query) newResultTypes() *resultTypes { return &resultTypes{Types: q.ResultTypes(q.format)} }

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
	header := t.writer.Header(&parts, t.Types, key, t.text)
	if header == nil {
		return headers
	}
	return append(slices.Clip(headers), streams.Header{Key: batch.TypesHeader, Value: header})
}
