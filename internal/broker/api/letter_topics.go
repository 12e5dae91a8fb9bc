package api

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// letterTopics collects the topics for which a request sets schema.validation.on.error=dead-letter, so that their dead
// letter topics exist by the time the client gets its response.
type letterTopics struct {
	asked   map[string]bool
	changed []string
}

// note is called for each config that the request sets.
func (l *letterTopics) note(kind kmsg.ConfigResourceType, name, key string, value *string) {
	if kind != kmsg.ConfigResourceTypeTopic || key != config.OnInvalidRecord || value == nil {
		return
	}
	if l.asked == nil {
		l.asked = map[string]bool{}
	}
	l.asked[name] = strings.TrimSpace(*value) == config.DeadLetter
}

// result is called for each resource in the controller's response.
func (l *letterTopics) result(kind kmsg.ConfigResourceType, name string, code int16) {
	if kind == kmsg.ConfigResourceTypeTopic && code == 0 && l.asked[name] {
		l.changed = append(l.changed, name)
	}
}

// reply creates the dead letter topics, and then sends the response. The creation is a request of the same client, so
// its permissions and quotas apply and the audit log records it. A failure does not fail the client's own request:
// the partition's leader tries again when it has the first dead letter.
func (l *letterTopics) reply(r *request, validateOnly bool, resp kmsg.Response) {
	a, create := r.session.api, kmsg.NewPtrCreateTopicsRequest()
	for _, topic := range l.changed {
		name := topic + config.DeadLetterSuffix
		permitted := r.seesByCluster(auth.Create, name) || r.sees(auth.Create, auth.Topic, name)
		if permitted && !validateOnly && a.Image().Topic(name) == nil {
			create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1,
				ReplicationFactor: -1, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: acceptsLetters, Value: new("true")}}})
		}
	}
	if len(create.Topics) == 0 {
		r.replyApplied(resp)
		return
	}
	create.Version = 7
	local := *r
	local.header.Key, local.header.Version, local.body = create.Key(), create.Version, create
	local.intercept = func(kmsg.Response) { r.replyApplied(resp) }
	a.rows[create.Key()].serve(a, &local)
}
