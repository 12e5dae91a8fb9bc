package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// This file reports the batches that cost a client its records. usage.Losses decides when they deserve a warning.

// noteMishap counts a mishap, unless the client is nil.
func (a *API) noteMishap(client *usage.Meter, m usage.Mishap) {
	if client == nil {
		return
	}
	l := a.Losses.Add(client, m, a.Runtime.Now())
	if l == nil {
		return
	}
	warning := "a client keeps being refused; see gregor status"
	switch l.Reason {
	case wire.LossAuthentication:
		warning = "a client keeps failing to authenticate; see gregor status"
	case wire.LossExpired, wire.LossSeconds:
		warning = "a client writes records that expire on arrival; see gregor status"
	case wire.LossFalseRetry:
		warning = "dropped new records that a client sent as a retry; upgrade the client"
	}
	a.Logger.Warn(warning, "topic", l.Topic, "client", l.ClientID, "user", l.User, "remote", l.Host, "reason", l.Reason, "detail", l.Detail)
}

// visibleLosses returns the lasting losses that the client may see, with or without Describe on the cluster.
func (r *request) visibleLosses(seesCluster bool) []wire.Loss {
	a := r.session.api
	viewer := wire.LossViewer{User: r.session.meteredUser(), Host: r.session.peer.RemoteHost, SeesCluster: seesCluster,
		SeesTopic: func(name string) bool { return r.sees(auth.Describe, auth.Topic, name) }}
	lasting := slices.DeleteFunc(a.Losses.Lasting(a.Runtime.Now()), func(l wire.Loss) bool { return !viewer.Sees(l) })
	return append(lasting, a.trashedLosses(viewer)...)
}

// noteFailure counts a failed authentication. People type passwords in place of names, so it keeps only a name that exists, and
// the detail must quote nothing from the client.
func (l *Login) noteFailure(detail string) {
	user := l.named
	if len(l.api.Image().Credentials(user)) == 0 {
		user = ""
	}
	if l.peer.Listener != "" {
		detail += " on the listener " + l.peer.Listener
	}
	client := usage.Unauthenticated(user, l.clientID, l.peer.RemoteHost)
	l.api.noteMishap(client, usage.Mishap{Reason: wire.LossAuthentication, Missing: user == "", Detail: detail})
}

// noteRefusedStart counts the refusal of a producer that has named no topic yet. It leaves out the transactional id, which those
// who see the warning may not be allowed to describe.
func (a *API) noteRefusedStart(client *usage.Meter, reason wire.LossReason) {
	a.noteMishap(client, usage.Mishap{Reason: reason})
}

// noteDeniedTopic counts a topic that a producer may not add to its transaction.
func (r *request) noteDeniedTopic(topic string, reason wire.LossReason) {
	a := r.session.api
	a.noteMishap(r.receipt.meter, usage.Mishap{Topic: topic, Missing: a.Image().Topic(topic) == nil, Reason: reason, Echoed: true})
}

func (r *produceRequest) noteRefusal(s *replica.Staged) {
	reason, detail := refusalReason(s)
	if reason == "" || r.oldFormat { // an old format has a warning of its own
		return
	}
	t := &r.topics[s.Topic]
	if name := cmp.Or(t.found, bytesAsString(t.Name)); name != "" {
		isDeniedByName := reason == wire.LossDenied && r.version < 13
		r.api.noteMishap(r.receipt.meter, usage.Mishap{Topic: name, Missing: t.found == "", Reason: reason, Detail: detail,
			Bytes: s.Oversize, Echoed: isDeniedByName})
	}
}

// refusalReason returns "" for the errors that clients meet in a failover, and for those with a problem of their own, such as a
// full disk.
func refusalReason(s *replica.Staged) (_ wire.LossReason, detail string) {
	switch s.Err {
	case kafka.MessageTooLarge, kafka.RecordListTooLarge:
		return wire.LossTooLarge, s.Message
	case kafka.InvalidTimestamp:
		return wire.LossTimestamp, timestampDetail(s)
	case kafka.InvalidRecord:
		if len(s.Records) > 0 { // their messages can quote keys and values
			return recordReason(s), ""
		}
		return wire.LossMalformed, s.Message
	case kafka.CorruptMessage, kafka.UnsupportedCompressionType, kafka.InvalidRequiredAcks, kafka.UnknownServerError:
		return wire.LossMalformed, cmp.Or(s.Message, s.Err.Error())
	case kafka.PolicyViolation:
		return wire.LossReadOnly, s.Message
	case kafka.InvalidTopicException:
		return wire.LossReadOnly, "the topic is internal"
	case kafka.TopicAuthorizationFailed:
		return wire.LossDenied, ""
	case kafka.TransactionalIDAuthorizationFailed:
		return wire.LossTransactionDenied, ""
	}
	return "", ""
}

func timestampDetail(s *replica.Staged) string {
	for _, e := range s.Records {
		if strings.HasPrefix(e.Message, "Timestamp ") {
			return e.Message
		}
	}
	return s.Message
}

// recordReason tells apart the causes of INVALID_RECORD, for which the protocol has only messages.
func recordReason(s *replica.Staged) wire.LossReason {
	text := s.Records[0].Message
	isConflict := s.Conflict || strings.HasPrefix(text, kafka.ConflictPrefix)
	isSplitAppend := strings.HasPrefix(text, "the batch lacks ")
	switch {
	case isConflict, isSplitAppend: // the writer of a conditional append expects these, and tries again
		return ""
	case strings.HasSuffix(text, "without key"), strings.HasSuffix(text, "needs a key on every record"):
		return wire.LossNoKey
	case strings.HasSuffix(text, keys.ErrPartitioner.Error()):
		return wire.LossPartitioner
	}
	return wire.LossContent
}

// checkRetry starts the comparison of a duplicate, if the client has been told that it is stored.
func (r *produceRequest) checkRetry(s *replica.Staged) {
	retry := s.Retry
	s.Retry = nil
	if s.Err != kafka.None {
		retry.Discard()
		return
	}
	a, client := r.api, r.receipt.meter
	m := usage.Mishap{Topic: r.topics[s.Topic].found, Reason: wire.LossFalseRetry,
		Detail: fmt.Sprintf("partition %d has other records at offset %d", s.Number, s.BaseOffset)}
	retry.Compare(func() { a.noteMishap(client, m) })
}
