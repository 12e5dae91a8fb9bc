package pipeline

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// types writes and reads record.TypesHeader.
type types struct {
	writer convert.TypeWriter
	reader convert.TypeReader
	read   []string // the value of host.TypesOption
}

// addTypes adds the header to an encoded record, if plain JSON has dropped its schemas.
func (p *Pipeline) addTypes(r *connect.Record, encoded *kgo.Record) {
	var dropped convert.Types
	if convert.IsPlainJSON(p.key) {
		dropped.Key = r.KeySchema
	}
	if convert.IsPlainJSON(p.value) {
		dropped.Value = r.ValueSchema
	}
	if header := p.types.writer.Header(r, dropped, encoded.Key, encoded.Value); header != nil {
		encoded.Headers = append(encoded.Headers, kgo.RecordHeader{Key: record.TypesHeader, Value: header})
	}
}

// typesOf returns the schemas that a record's header has for the parts that the sink wants them for.
func (p *Pipeline) typesOf(r *kgo.Record) (t convert.Types) {
	readsKey := slices.Contains(p.types.read, "key") && convert.IsPlainJSON(p.key)
	readsValue := slices.Contains(p.types.read, "value") && convert.IsPlainJSON(p.value)
	if !readsKey && !readsValue {
		return t
	}
	for _, h := range r.Headers {
		if h.Key == record.TypesHeader && t == (convert.Types{}) {
			t = p.types.reader.Types(r.Topic, h.Value, r.Key, r.Value)
		}
	}
	if !readsKey {
		t.Key = nil
	}
	if !readsValue || !readsKey && t.IsResult() { // the JSON of results is plain enough for a sink that infers its columns
		t.Value = nil
	}
	return t
}

// decode decodes a key or a value. s is its schema from the header, or nil.
func decode(c convert.Converter, topic string, s *connect.Schema, data []byte) (*connect.Schema, any, error) {
	if s != nil {
		return convert.DecodeAs(c, s, data)
	}
	return convert.ForTopic(c, topic).Decode(data)
}
