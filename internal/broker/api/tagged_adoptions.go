package api

import (
	"encoding/json"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// adoptions checks the tagged fields with which the topics of a request adopt stray logs, and has them audited.
type adoptions struct {
	r          *request
	repeatsTag func() bool
	entries    map[string]map[string]any // for the audit log, by topic
}

func (r *request) adoptions() adoptions {
	return adoptions{r, sync.OnceValue(r.repeatsTag), map[string]map[string]any{}}
}

// admit returns an error unless the controller may act on a topic's fields. It would take an invalid one for absent, and
// create empty partitions in place of the logs.
func (d adoptions) admit(topic string, tags *kmsg.Tags) error {
	for _, field := range d.r.taggedFields(inTopic, tags) {
		if field.cluster != 0 && !d.r.mayUseCluster(field.cluster) {
			return kafka.Errorf(kafka.ClusterAuthorizationFailed, "Authorization failed.")
		}
		if d.repeatsTag() {
			return errRepeatedTag
		}
		value, err := field.setting(field.value)
		if err != nil {
			return field.invalid(err)
		}
		if d.entries[topic] == nil {
			d.entries[topic] = map[string]any{"Topic": topic}
		}
		d.entries[topic][field.auditField] = value
	}
	return nil
}

// succeeded adds a topic's fields, if it has any, to the request's audit entry.
func (d adoptions) succeeded(topic string) {
	if entry := d.entries[topic]; entry != nil && len(d.r.adopted) < maxAuditedValues {
		d.r.adopted = append(d.r.adopted, entry)
	}
}

func decodeSetting[T any](text []byte) (any, error) {
	var value *T
	if err := json.Unmarshal(text, &value); err != nil {
		return nil, err
	}
	if value == nil {
		return nil, errors.New("it is null")
	}
	return *value, nil
}
