package pipeline

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// types writes and reads record.TypesHeader.
type types struct {
	writer convert.TypeWriter
	reader convert.TypeReader
	read   []string // the value of host.TypesOption
	// keys has the schema of each topic's last key, for tombstones without the header. It is nil if the topic's records have none.
	keys map[string]*connect.Schema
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

func (p *Pipeline) readsTypes(part string, c convert.Converter) bool {
	return slices.Contains(p.types.read, part) && convert.IsPlainJSON(c)
}

func (t *types) inHeader(r *kgo.Record) convert.Types {
	for _, h := range r.Headers {
		if h.Key != record.TypesHeader {
			continue
		}
		if found := t.reader.Types(r.Topic, h.Value, r.Key, r.Value); found != (convert.Types{}) {
			return found
		}
	}
	return convert.Types{}
}

func isTombstone(r *kgo.Record) bool { return r.Value == nil && r.Key != nil }

// LacksKeyTypes reports whether a record is a tombstone whose key may have types that the pipeline has not seen. The caller should
// then pass earlier records to NoteKeyTypes.
func (p *Pipeline) LacksKeyTypes(r *kgo.Record) bool {
	if !isTombstone(r) || !p.readsTypes("key", p.key) {
		return false
	}
	_, isKnown := p.types.keys[r.Topic]
	return !isKnown && p.types.inHeader(r).Key == nil
}

// NoteKeyTypes remembers the types of a record's key, and reports whether it has any. LacksKeyTypes is then false for its topic.
func (p *Pipeline) NoteKeyTypes(r *kgo.Record) bool {
	key := p.types.inHeader(r).Key
	p.types.keys[r.Topic] = cmp.Or(key, p.types.keys[r.Topic])
	return key != nil
}

// keyOfTombstone returns the schema of the topic's keys, if it fits a tombstone's.
func (p *Pipeline) keyOfTombstone(r *kgo.Record) *connect.Schema {
	s := p.types.keys[r.Topic]
	if _, _, err := convert.DecodeAs(p.key, s, r.Key); err != nil {
		return nil
	}
	return s
}

// resultKey is the schema of a view's key that a sink reads as bytes. It tells the sink that the topic has a row for each key.
var resultKey = &connect.Schema{Type: connect.TypeBytes, Optional: true, Name: wire.QueryKeyType}

// typesOf returns the schemas that a record's header has for the parts that the sink wants them for, and whether it is a view's result.
func (p *Pipeline) typesOf(r *kgo.Record) (t convert.Types, isResult bool) {
	readsKey, readsValue := p.readsTypes("key", p.key), p.readsTypes("value", p.value)
	if !readsKey && !readsValue {
		return t, false
	}
	t = p.types.inHeader(r)
	if t.Key != nil {
		p.types.keys[r.Topic] = t.Key
	} else if readsKey && isTombstone(r) {
		t.Key = p.keyOfTombstone(r)
	}
	isResult = t.IsResult()
	if !readsKey {
		t.Key = nil
	}
	if !readsValue || !readsKey && isResult { // the JSON of results is plain enough for a sink that infers its columns
		t.Value = nil
	}
	return t, isResult
}

// decode decodes a key or a value. s is its schema from the header, or nil.
func decode(c convert.Converter, topic string, s *connect.Schema, data []byte) (*connect.Schema, any, error) {
	if s != nil {
		return convert.DecodeAs(c, s, data)
	}
	return convert.ForTopic(c, topic).Decode(data)
}
