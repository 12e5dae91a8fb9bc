package api

import (
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// adoptions checks the tagged fields with which the topics of a request adopt stray logs or name a backup, and has
// them audited.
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

// authorizeAdoptedPartitions requires Alter on the cluster for partitions that the controller adds only because they adopt logs.
// The controller cannot check that those logs exist.
func (a *API) authorizeAdoptedPartitions(r *request, t *kmsg.CreatePartitionsRequestTopic) error {
	if !wire.Tag(&t.UnknownTags, wire.AdoptEpochTag, new(int32)) {
		return nil
	}
	l := a.Layers(a.Image(), t.Topic)
	guard := config.ReadPolicy(l.String).For(t.Topic).CheckPartitions(int(t.Count))
	if l.TopicBool(config.KeyIndex) {
		guard = errors.New("the topic has " + config.KeyIndex + "=true")
	}
	if guard == nil || r.mayUseCluster(auth.Alter) {
		return nil
	}
	return kafka.Errorf(kafka.ClusterAuthorizationFailed, "adopting these partitions needs Alter on the cluster, because %v", guard)
}

// succeeded adds a topic's fields, if it has any, to the request's audit entry.
func (d adoptions) succeeded(topic string) {
	entry := d.entries[topic]
	if source := entry[restoredFrom]; source != nil && len(d.r.restored) < maxAuditedValues {
		d.r.restored = append(d.r.restored, map[string]any{"Topic": topic, restoredFrom: source})
	}
	delete(entry, restoredFrom)
	adopts := len(entry) > 1 // it has more than the topic's name
	if adopts && len(d.r.adopted) < maxAuditedValues {
		d.r.adopted = append(d.r.adopted, entry)
	}
}

// restoredFrom is the audit log's field for a wire.RestoreSource.
const restoredFrom = "From"

func decodeRestoreSource(text []byte) (any, error) {
	var source wire.RestoreSource
	if err := json.Unmarshal(text, &source); err != nil {
		return nil, err
	}
	if source.Topic == "" || source.Time.IsZero() {
		return nil, errors.New("it needs a topic and a time")
	}
	return map[string]any{"Topic": AuditText(source.Topic), "Time": source.Time.UTC().Format(time.RFC3339Nano)}, nil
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
