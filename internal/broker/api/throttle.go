package api

import (
	"bytes"
	"iter"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// A client that exceeds a quota is throttled as KIP-219 describes. The node handles the request and responds at once,
// and the response says how long the client must wait. The connection is then muted for that long: the server holds
// back its next request (see session.Delay). So a client gains nothing by ignoring the throttle time.
//
// A client could avoid the wait by opening a new connection for each request. To prevent that, the node also delays a
// connection's first request that is subject to a quota. If the clients that share the quota have exceeded it, that
// request waits until the throttle time for their excess usage (their "debt") has passed.

const (
	// recheckInterval is how often a muted connection checks whether the quotas have changed.
	recheckInterval = time.Second
	// maxConnectionDelay is the longest time that a new connection waits for its quota. If it would have to wait
	// longer, the node closes it.
	maxConnectionDelay = time.Second
)

// ThrottleStats counts how often, and for how long, quotas of one kind have delayed clients.
type ThrottleStats struct{ Count, Nanoseconds atomic.Int64 }

// throttle is the quota state of a connection. Except for the field until, only the connection's goroutine uses it.
type throttle struct {
	quotas   quota.Quotas
	resolved bool              // quotas is up to date for the session's principal, clientID and version
	version  int64             // see Image.QuotaVersion
	clientID []byte            // of the last request
	checked  [quota.Kinds]bool // the connection's first request of this kind has waited for any existing debt
	spent    time.Duration     // processing time that has not been charged
	until    atomic.Int64      // the connection is muted until this time, in Unix nanoseconds
}

// quotaStore returns the quotas in an image.
func quotaStore(image *metadata.Image) quota.Store {
	return func(entity string) iter.Seq2[string, string] {
		return image.Configs(metadata.QuotaResource, entity).All
	}
}

// quotasOf returns the quotas that apply to a client's requests. Requests between nodes have none.
func (s *session) quotasOf(image *metadata.Image, clientID []byte) quota.Quotas {
	if image.QuotaEntityCount() == 0 || s.principal.Type == auth.NodeType || string(clientID) == wire.NodeClientID && s.mayActAsNode() {
		return quota.Quotas{}
	}
	return quota.Resolve(quotaStore(image), s.principal.Name, wire.SharedClientID(string(clientID)))
}

// Delay implements server.Throttler.
func (s *session) Delay(frame []byte) time.Duration {
	if delay := s.DelayStart(frame); delay > 0 {
		return delay
	}
	return s.catchUpDelay(frame)
}

// DelayStart implements server.Throttler. A quota depends only on the request's header.
func (s *session) DelayStart(start []byte) time.Duration {
	return max(s.quotaDelay(start), s.fetchDelay(start))
}

// quotaDelay finds the quotas that apply to a request, and returns how long they hold it back.
func (s *session) quotaDelay(frame []byte) time.Duration {
	image, t := s.api.Image(), &s.throttle
	if image.QuotaVersion() == 0 {
		return 0
	}
	h, err := wire.ParseHeader(frame)
	row := s.api.rows[h.Key]
	if err != nil || row == nil {
		return 0 // session.Request rejects the frame
	}
	if !t.resolved || t.version != image.QuotaVersion() || !bytes.Equal(t.clientID, h.ClientID) {
		t.resolved, t.version, t.clientID = true, image.QuotaVersion(), append(t.clientID[:0], h.ClientID...)
		if quotas := s.quotasOf(image, h.ClientID); quotas != t.quotas {
			t.quotas, t.checked = quotas, [quota.Kinds]bool{}
			t.until.Store(0) // the loop below mutes the connection again if the new quotas have any debt
		}
	}
	if t.quotas == (quota.Quotas{}) {
		return 0
	}
	now := s.api.Runtime.Now()
	for _, kind := range [...]quota.Kind{quota.RequestTime, row.quota} {
		if !t.checked[kind] && kind != quota.Mutations && h.Key != wire.KeyAPIVersions {
			t.checked[kind] = true
			s.mute(now, s.api.Quotas.Delay(t.quotas[kind], now))
		}
	}
	return min(time.Duration(t.until.Load()-now.UnixNano()), recheckInterval)
}

// mute holds back the connection's next request for at least the given delay. Any goroutine may call it.
func (s *session) mute(now time.Time, delay time.Duration) {
	for until := now.Add(delay).UnixNano(); delay > 0; {
		if old := s.throttle.until.Load(); old >= until || s.throttle.until.CompareAndSwap(old, until) {
			return
		}
	}
}

// charge records that the client has used an amount of a quota. If that exceeds the quota, charge mutes the connection
// and returns the throttle time for the response, in milliseconds. Any goroutine may call it.
func (s *session) charge(q quota.Quota, amount float64) int32 {
	if q.Rate == 0 || amount == 0 {
		return 0
	}
	now := s.api.Runtime.Now()
	delay := s.api.Quotas.Charge(q, amount, now)
	if delay < time.Millisecond {
		return 0 // the debt remains, and adds to the next delay
	}
	s.mute(now, delay)
	s.api.countThrottle(q.Kind, delay)
	return int32(delay.Milliseconds())
}

func (a *API) countThrottle(kind quota.Kind, delay time.Duration) {
	a.Throttled[kind].Count.Add(1)
	a.Throttled[kind].Nanoseconds.Add(int64(delay))
}

// timed reports whether a request_percentage quota applies, so that the session must measure its processing time.
func (s *session) timed() bool { return s.throttle.quotas[quota.RequestTime].Rate > 0 }

// addTime adds the time since began to the processing time that has not been charged yet.
func (s *session) addTime(began time.Time) {
	s.throttle.spent += max(s.api.Runtime.Now().Sub(began), 0)
}

// chargeTime charges the processing time of the connection's earlier requests, and returns the throttle time for the
// current one. A request cannot be charged for its own processing time, because its response may have been sent by the
// time that is known.
func (s *session) chargeTime() int32 {
	percentSeconds := 100 * s.throttle.spent.Seconds()
	s.throttle.spent = 0
	return s.charge(s.throttle.quotas[quota.RequestTime], percentSeconds)
}

// AdmitConnection implements server.ConnectionLimiter.
func (a *API) AdmitConnection(peer server.Peer) (delay time.Duration, ok bool) {
	image := a.Image()
	if image.QuotaEntityCount() == 0 {
		return 0, true
	}
	q, now := quota.ResolveAddress(quotaStore(image), peer.RemoteHost), a.Runtime.Now()
	if delay = a.Quotas.Charge(q, 1, now); delay > 0 {
		a.countThrottle(quota.Connections, min(delay, maxConnectionDelay))
	}
	if delay > maxConnectionDelay {
		a.Quotas.Charge(q, -1, now)
		return 0, false
	}
	return delay, true
}

// mutations applies the controller_mutation_rate quota to one request (KIP-599). It charges the quota for each topic
// before the controller handles the request, so that concurrent requests cannot all use the same allowance. If the
// change fails, the client gets a refund.
type mutations struct {
	r       *request
	quota   quota.Quota
	strict  bool           // the client can retry topics that are refused; older clients are only delayed
	charged map[string]int // partitions by topic
}

// mutations returns the state for a request. strictFrom is the first version of the API that has the error
// THROTTLING_QUOTA_EXCEEDED.
func (r *request) mutations(strictFrom int16, validateOnly bool) *mutations {
	m := &mutations{r: r, strict: r.header.Version >= strictFrom, charged: map[string]int{}}
	if !validateOnly {
		m.quota = r.session.quotasOf(r.session.api.Image(), r.header.ClientID)[quota.Mutations]
	}
	return m
}

// tooManyMutations is the message for THROTTLING_QUOTA_EXCEEDED.
const tooManyMutations = "the client has exceeded its controller_mutation_rate quota; retry after the throttle time"

// admitted returns the elements that the quota allows, and calls refuse for each remaining one. cost returns an
// element's topic, and how many partitions it creates or deletes.
func admitted[T any](m *mutations, all []T, cost func(*T) (topic string, partitions int), refuse func(*T)) []T {
	if m.quota.Rate == 0 {
		return all
	}
	a, kept := m.r.session.api, make([]T, 0, len(all))
	now := a.Runtime.Now()
	// Elements with the same name share a verdict. They have passed without permissions, because the controller refuses
	// duplicates (see repeats), so one must not reach it alone.
	throttled := map[string]bool{}
	for i := range all {
		topic, partitions := cost(&all[i])
		if _, decided := throttled[topic]; !decided || topic == "" {
			throttled[topic] = m.strict && a.Quotas.Delay(m.quota, now) > 0
		}
		if throttled[topic] {
			refuse(&all[i])
			continue
		}
		if partitions > 0 {
			m.charged[topic] += partitions
			a.Quotas.Charge(m.quota, float64(partitions), now)
		}
		kept = append(kept, all[i])
	}
	return kept
}

// succeeded records that the controller has made the change to a topic.
func (m *mutations) succeeded(topic string) { delete(m.charged, topic) }

// finish refunds the charges for the topics whose change did not succeed, and returns the throttle time for the
// response.
func (m *mutations) finish() int32 {
	a, refund := m.r.session.api, 0
	for _, partitions := range m.charged { // any order
		refund += partitions
	}
	delay := a.Quotas.Charge(m.quota, -float64(refund), a.Runtime.Now())
	if delay > 0 {
		a.countThrottle(quota.Mutations, delay)
	}
	return int32((delay + time.Millisecond - 1).Milliseconds())
}

// muteFor mutes the connection for the throttle time in the controller's response to a request. If the controller is
// another node, resp is still encoded, and muteFor decodes it.
func (r *request) muteFor(resp kmsg.Response) {
	if remote, ok := resp.(*wire.ForwardResponse); ok {
		resp = r.body.ResponseKind()
		if len(remote.Frame) < 4 || wire.ReadResponse(remote.Frame[4:], r.header.Correlation, resp) != nil {
			return
		}
	}
	if throttled, ok := resp.(kmsg.ThrottleResponse); ok {
		millis, _ := throttled.Throttle()
		r.session.mute(r.session.api.Runtime.Now(), time.Duration(millis)*time.Millisecond)
	}
}

// raiseThrottle sets a response's throttle time, unless the response already has a longer throttle time or has no such
// field.
func raiseThrottle(resp kmsg.Response, millis int32) {
	if throttled, ok := resp.(interface {
		kmsg.ThrottleResponse
		kmsg.SetThrottleResponse
	}); ok {
		own, _ := throttled.Throttle()
		throttled.SetThrottle(max(own, millis))
	}
}
