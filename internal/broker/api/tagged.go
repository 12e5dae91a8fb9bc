package api

// Gregor's own commands travel in tagged fields of Kafka's requests, so that they need no API key and any client library can
// send them. If the dispatch and the audit log each looked for the command, a request could show a different one to each.
// So this file finds and decodes it once, and refuses a request that can be read in two ways. The handler gets the decoded
// command, and reports its effect together with the answer. The audit log records that.

import (
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// commandServer is a command of any type.
type commandServer interface {
	serve(r *request, field taggedField)
	// refuse adds the answer for an error to a response.
	refuse(resp kmsg.Response, tag uint32, err error)
}

// command serves a command of type C, whose answer has type A.
type command[C, A any] struct {
	// handle runs if the client has the permissions. It calls done once, from any goroutine.
	handle  func(a *API, r commandRequest, c C, done func(A, effect))
	refusal func(error) A
	topic   func(C) string // for taggedRow.topic
	// entry describes the command for the audit log, without secrets. It is nil if the command only reads.
	entry func(C, A) map[string]any
	// recurs is set if one operation takes many such commands; see AuditEvent.Recurs.
	recurs bool
}

// commandRequest is a request with a command. The handler may add to its response before it calls done.
type commandRequest struct {
	*request
	response kmsg.Response
}

// taggedField is a field of a request that taggedTable knows.
type taggedField struct {
	*taggedRow
	value []byte
}

var (
	errTwoCommands  = kafka.Errorf(kafka.InvalidRequest, "the request has several commands: send each in its own request")
	errRepeatedTag  = kafka.Errorf(kafka.InvalidRequest, "the request repeats a tag, or has other surplus bytes")
	errMixedRequest = kafka.Errorf(kafka.InvalidRequest, "the request has both a command and partitions: send two requests")
)

func errNoDryRun(action string) error {
	return kafka.Errorf(kafka.InvalidRequest, "%.100q has no dry run: remove dry_run to carry it out", action)
}

func (f taggedField) invalid(err error) error {
	return kafka.Errorf(kafka.InvalidRequest, "invalid value of tag %d (%s): %v", f.tag, f.name, err)
}

// taggedFields returns the known fields among some tags of the request.
func (r *request) taggedFields(place tagPlace, tags *kmsg.Tags) (fields []taggedField) {
	tags.Each(func(tag uint32, value []byte) {
		for i := range taggedTable {
			row := &taggedTable[i]
			if row.carrier.Int16() == r.header.Key && row.place == place && row.tag == tag {
				fields = append(fields, taggedField{row, value})
			}
		}
	})
	return fields
}

// repeatsTag reports whether decoding has dropped a part of the request. Of a repeated tag, kmsg keeps only the last value.
func (r *request) repeatsTag() bool {
	return len(r.body.AppendTo(make([]byte, 0, r.bodySize))) < r.bodySize
}

// serveCommand answers a request that has a command. It returns false for any other request.
func (r *request) serveCommand() bool {
	tags := commandTags(r.body)
	if tags == nil {
		return false
	}
	commands := slices.DeleteFunc(r.taggedFields(inRequest, tags), func(f taggedField) bool { return f.command == nil })
	if len(commands) == 0 {
		return false
	}
	for _, c := range commands {
		if c.cluster != 0 && r.refused(c.cluster, auth.Cluster, auth.ClusterName) {
			return true
		}
	}
	resp, hasChanges := refuseChanges(r.body)
	var err error
	switch {
	case len(commands) > 1:
		err = errTwoCommands
	case hasChanges:
		err = errMixedRequest
	case r.repeatsTag():
		err = errRepeatedTag
	default:
		commands[0].command.serve(r, commands[0])
		return true
	}
	for _, c := range commands {
		c.command.refuse(resp, c.tag, err)
	}
	r.reply(resp)
	return true
}

// commandTags returns the tagged fields of a request or a response, or nil if its API carries no commands.
func commandTags(message any) *kmsg.Tags {
	switch m := message.(type) {
	case *kmsg.AlterReplicaLogDirsRequest:
		return &m.UnknownTags
	case *kmsg.AlterReplicaLogDirsResponse:
		return &m.UnknownTags
	case *kmsg.DeleteRecordsRequest:
		return &m.UnknownTags
	case *kmsg.DeleteRecordsResponse:
		return &m.UnknownTags
	case *kmsg.DescribeLogDirsRequest:
		return &m.UnknownTags
	case *kmsg.DescribeLogDirsResponse:
		return &m.UnknownTags
	case *kmsg.DescribeProducersRequest:
		return &m.UnknownTags
	case *kmsg.DescribeProducersResponse:
		return &m.UnknownTags
	}
	return nil
}

// refuseChanges returns a response that refuses the changes that a carrier itself asks for, and whether there are any.
// Ignoring them would look like a success.
func refuseChanges(carrier kmsg.Request) (_ kmsg.Response, hasChanges bool) {
	switch req := carrier.(type) {
	case *kmsg.AlterReplicaLogDirsRequest:
		resp, targets := moveResults(req, kafka.InvalidRequest)
		return resp, len(targets) > 0
	case *kmsg.DeleteRecordsRequest:
		resp := kmsg.NewPtrDeleteRecordsResponse()
		for _, t := range req.Topics {
			topic := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				hasChanges = true
				topic.Partitions = append(topic.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition,
					LowWatermark: -1, ErrorCode: kafka.InvalidRequest.Code()})
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp, hasChanges
	}
	return carrier.ResponseKind(), false
}

func (c command[C, A]) refuse(resp kmsg.Response, tag uint32, err error) {
	wire.SetTag(commandTags(resp), tag, c.refusal(err))
}

func (c command[C, A]) serve(r *request, field taggedField) {
	resp := r.body.ResponseKind()
	decoded, err := c.admit(r, field)
	if err != nil {
		c.refuse(resp, field.tag, err)
		r.reply(resp)
		return
	}
	recurs := ""
	if c.recurs {
		recurs = "Topic/" + AuditText(c.topic(decoded))
	}
	c.handle(r.session.api, commandRequest{r, resp}, decoded, func(answer A, did effect) {
		if c.entry != nil && r.session.api.Audit != nil {
			r.auditCommand(field, did, c.entry(decoded, answer), recurs)
		}
		wire.SetTag(commandTags(resp), field.tag, answer)
		r.reply(resp)
	})
}

// admit decodes a command, and checks the permission on its topic.
func (c command[C, A]) admit(r *request, field taggedField) (decoded C, err error) {
	if err := json.Unmarshal(field.value, &decoded); err != nil {
		return decoded, field.invalid(err)
	}
	if field.topic != 0 && !r.may(field.topic, auth.Topic, c.topic(decoded)) {
		return decoded, kafka.TopicAuthorizationFailed
	}
	return decoded, nil
}
