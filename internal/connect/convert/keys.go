package convert

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// anyKey reads keys of an unknown format. Only a key's bytes decide how, so equal keys stay equal.
type anyKey struct {
	Converter           // for keys without a schema
	envelopes Converter // for JSON with its schema
	framed    Converter // for keys with a schema id; nil unless the values have one
}

// NewForAnyKey returns a converter that decodes the keys that have a schema, and leaves all others as bytes. class and config are
// those of the values.
func NewForAnyKey(class string, config map[string]string, registry Registry) (_ Converter, err error) {
	k := &anyKey{}
	config = replacingNulls(config)
	if k.Converter, err = newFixed(connect.TypeBytes)(nil); err != nil {
		return nil, err
	}
	if create := registryConverters[Class(class)]; create != nil {
		if k.framed, err = create(config, Options{Key: true, Registry: registry}); err != nil {
			return nil, err
		}
	}
	delete(config, "schemas.enable")
	delete(config, "schema.content")
	k.envelopes, err = newJSON(config)
	return k, err
}

func (k *anyKey) forTopic(topic string) Converter {
	if k.framed == nil {
		return k
	}
	return &anyKey{k.Converter, k.envelopes, ForTopic(k.framed, topic)}
}

func (k *anyKey) Decode(data []byte) (*connect.Schema, any, error) {
	if id, _, _ := schema.CutID(data); id > 0 { // small binary numbers look like the id 0
		if k.framed == nil {
			return nil, nil, explainKey(errors.New("its id can change, so set key.converter to its format"))
		}
		s, key, err := k.framed.Decode(data)
		return s, key, explainKey(err)
	}
	if bytes.Contains(data, []byte(`"payload"`)) {
		if s, key, err := k.envelopes.Decode(data); err == nil || isEnvelope(data) {
			return s, key, explainKey(err)
		}
	}
	return k.Converter.Decode(data)
}

func isEnvelope(data []byte) bool {
	var fields map[string]json.RawMessage
	isPair := json.Unmarshal(data, &fields) == nil && len(fields) == 2
	return isPair && fields["payload"] != nil && bytes.HasPrefix(fields["schema"], []byte("{"))
}

func explainKey(err error) error {
	if _, isTemporary := errors.AsType[*connect.RetryError](err); err == nil || isTemporary {
		return err
	}
	return fmt.Errorf("the key seems to have a schema: %w; if the keys have none, set key.converter=ByteArrayConverter", err)
}
