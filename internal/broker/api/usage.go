package api

import (
	"bytes"
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// sizePrefix is the length of the size in front of each frame.
const sizePrefix = 4

// metering is a connection's state for package usage. Only the connection's goroutine uses it.
type metering struct {
	meter     *usage.Meter // nil for another node
	clientID  []byte
	resolved  bool // meter is up to date for the session's principal and clientID
	connected bool // the connection has been counted
	off       bool // the session only serves a client that has yet to log in
}

// receipt goes with a request until its response is counted. The zero value counts nothing.
type receipt struct {
	meter *usage.Meter
	line  *requestLine // nil unless the request is logged

	misdirection *misdirection // nil unless the request is from a client
	key          int16
}

// receive counts a request. A forwarded request counts on the node that the client is connected to.
func (s *session) receive(h wire.Header, size int, fromClient bool) receipt {
	m := &s.metering
	if !fromClient || s.forwarded || m.off {
		return receipt{}
	}
	if !m.resolved || !bytes.Equal(m.clientID, h.ClientID) {
		s.openMeter(h.ClientID)
	}
	if m.meter == nil {
		return receipt{}
	}
	u := wire.Usage{Requests: 1, BytesIn: int64(sizePrefix + size)}
	if !m.connected {
		m.connected, u.Connections = true, 1
	}
	m.meter.Add(u)
	c := receipt{meter: m.meter, misdirection: &s.misdirection, key: h.Key}
	if s.api.logsRequestsOf(m.meter) {
		c.line = s.newRequestLine(h, u.BytesIn)
	}
	return c
}

func (s *session) openMeter(clientID []byte) {
	m := &s.metering
	m.meter.Close()
	m.meter, m.resolved = nil, true
	m.clientID = append(m.clientID[:0], clientID...)
	isNode := string(clientID) == wire.NodeClientID && s.mayActAsNode()
	if isNode || s.principal.Type == auth.InvitationType {
		return
	}
	m.meter = s.api.Usage.Open(s.meteredUser(), string(clientID), s.peer.RemoteHost)
}

func (s *session) meteredUser() string {
	if s.principal.Type != auth.Anonymous.Type {
		return s.principal.String()
	}
	return s.principal.Name
}

func resultUsage(code kafka.ErrorCode, throttle int32) (u wire.Usage) {
	if code != kafka.None {
		u.Errors = 1
	}
	if throttle > 0 {
		u.Throttled = 1
	}
	return u
}

// answered counts a response, and logs its request if that is wanted.
func (c receipt) answered(size int, code kafka.ErrorCode, throttle int32) {
	u := resultUsage(code, throttle)
	u.BytesOut = int64(size)
	c.meter.Add(u)
	if c.misdirection != nil {
		c.misdirection.answered(c.key, code)
	}
	if c.line != nil {
		c.line.write(size, code, throttle)
	}
}

// wantsTopics reports whether addTopic has any effect.
func (c receipt) wantsTopics() bool { return c.line != nil || c.meter.WantsTopics() }

// topicResult is one topic's part of a request for records.
type topicResult struct {
	topic   string // "" if this node does not have it
	in, out int    // bytes of records
	code    kafka.ErrorCode
}

// addTopic counts a topic that has records or an error. It must be called before answered.
func (c receipt) addTopic(t topicResult, throttle int32) {
	if t.in == 0 && t.out == 0 && t.code == kafka.None {
		return
	}
	c.line.addName("topics", t.topic)
	u := resultUsage(t.code, throttle)
	u.Requests, u.BytesIn, u.BytesOut = 1, int64(t.in), int64(t.out)
	c.meter.AddTopic(cmp.Or(t.topic, wire.UnknownTopics), u)
}

func (r *produceRequest) countTopics() {
	batches := r.Batches
	for i := range r.topics {
		t := &r.topics[i]
		result := topicResult{topic: t.found, in: t.bytes}
		if t.found == "" && r.receipt.line != nil {
			r.receipt.line.addName("topics", string(t.Name))
		}
		for j := range t.partitions {
			result.code = cmp.Or(result.code, batches[j].Err)
		}
		batches = batches[t.partitions:]
		r.receipt.addTopic(result, r.throttle)
	}
}

func (c receipt) countFetchedTopics(resp *replica.FetchResponse, throttle int32) {
	var result topicResult
	for i := range resp.Results {
		result.out += resp.Results[i].Size()
		result.code = cmp.Or(result.code, resp.Results[i].Error)
		if i+1 < len(resp.Results) && sameTopic(resp, i, i+1) {
			continue
		}
		if p := &resp.Partitions[i]; !p.ID.IsZero() { // only a topic that exists has both an id and a name
			result.topic = p.Topic
		}
		c.addTopic(result, throttle)
		result = topicResult{}
	}
}

func (a *API) countSharedTopics(c receipt, results []wire.ShareFetchResult, throttle int32) {
	var result topicResult
	for i, p := range results {
		for _, part := range p.Records {
			result.out += part.Size
		}
		result.code = cmp.Or(result.code, p.Error, p.AcknowledgeError)
		if i+1 < len(results) && results[i+1].Topic == p.Topic {
			continue
		}
		if topic := a.Image().TopicByID(p.Topic); topic != nil {
			result.topic = topic.Name
		}
		c.addTopic(result, throttle)
		result = topicResult{}
	}
}

// countRelayed counts a response that the active controller has encoded.
func (r *request) countRelayed(frame []byte) {
	resp := r.body.ResponseKind()
	if len(frame) < sizePrefix || wire.ReadResponse(frame[sizePrefix:], r.header.Correlation, resp) != nil {
		r.receipt.answered(len(frame), kafka.UnknownServerError, 0)
		return
	}
	r.receipt.answered(len(frame), errorOf(resp), throttleOf(resp))
}

func throttleOf(resp kmsg.Response) (millis int32) {
	if throttled, ok := resp.(kmsg.ThrottleResponse); ok {
		millis, _ = throttled.Throttle()
	}
	return millis
}

// measureUsage answers wire.UsageTag when the query's time has passed.
func (a *API) measureUsage(r commandRequest, q wire.UsageQuery, done func(wire.UsageReport, effect)) {
	if q.Only.Topic != "" && !r.may(auth.Describe, auth.Topic, q.Only.Topic) {
		done(wire.UsageReport{Error: "denied: you need the Describe permission on the topic"}, unchanged)
		return
	}
	measurement, err := a.Usage.Begin(q)
	if err != nil {
		done(refusedUsage(err), unchanged)
		return
	}
	began, peer := a.Runtime.Now(), r.session.peer
	a.large.After(time.Duration(q.ForMs)*time.Millisecond, func() {
		elapsed := a.Runtime.Now().Sub(began)
		report := a.Usage.End(measurement)
		report.Seconds = elapsed.Seconds()
		for i, row := range report.Rows {
			named := row.Key.Topic != "" && row.Key.Topic != wire.UnknownTopics
			if named && !a.MayUse(peer, auth.Describe, auth.Topic, row.Key.Topic, true) {
				report.Rows[i].Key.Topic = wire.HiddenTopics
			}
		}
		done(report, unchanged)
	})
}

func refusedUsage(err error) wire.UsageReport { return wire.UsageReport{Error: err.Error()} }
