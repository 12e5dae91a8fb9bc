package link

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// staleAfter is the pause between two fetches after which a source that knows topics only by name may have replaced one.
const staleAfter = 10 * time.Second

// fetcher fetches from one broker of the source, in a session (KIP-227), so that idle partitions cost no bytes.
type fetcher struct {
	*copier
	broker kafka.NodeID

	session, epoch int32
	members        map[kafka.TopicPartition]*member
	names          map[kafka.TopicID]string
	asked          []*member
	turn           int
}

// member is a partition in the session.
type member struct {
	of   *partition
	sent position
	turn int // the last in which it was asked for
}

// current reports whether an answer still applies.
func (m *member) current() bool { return m != nil && m.of.copies() && m.of.position() == m.sent }

func (f *fetcher) run(t *task) {
	defer delete(f.fetchers, f.broker)
	for answered := f.Runtime.Now(); ; answered = f.Runtime.Now() {
		request, waiting := f.request()
		if len(f.asked) == 0 && waiting == 0 {
			return
		} else if len(f.asked) == 0 {
			t.Sleep(waiting)
			continue
		}
		r, err := call[*kmsg.FetchResponse](t, f.source.Call, f.broker, request)
		switch {
		case err == nil && r.Version < 13 && f.Runtime.Now().Sub(answered) > staleAfter && !f.sameTopics(t):
			err = errOutdated
		case err == nil && r.ErrorCode == kafka.FetchSessionIDNotFound.Code() && f.epoch > 0:
			f.session, f.epoch = 0, 0
			continue
		case err == nil:
			err = refusal(r.ErrorCode, "Read")
		}
		if err == nil {
			f.apply(t, r, answered.UnixMilli())
			continue
		}
		f.epoch = 0
		for _, m := range f.asked {
			if m.current() {
				m.of.halt(err)
			}
		}
	}
}

func (f *fetcher) sameTopics(t *task) bool {
	l, err := describe(t, f.source, false)
	return err == nil && !slices.ContainsFunc(f.asked, func(m *member) bool {
		_, err := l.find(f.link, m.of.topic)
		return err != nil
	})
}

// request returns the next request, and when to look again at the partitions that are not ready, or 0.
func (f *fetcher) request() (r *kmsg.FetchRequest, waiting time.Duration) {
	if f.epoch == 0 {
		f.members, f.names = map[kafka.TopicPartition]*member{}, map[kafka.TopicID]string{}
	}
	r, f.asked, f.turn = newFetch(), f.asked[:0], f.turn+1
	r.SessionID, r.SessionEpoch = f.session, f.epoch
	for i := range f.partitions {
		p := f.partitions[(i+f.turn)%len(f.partitions)] // without a session, the first ones could starve the others
		if p.source.leader != f.broker || !p.copies() {
			continue
		}
		if !p.ready() {
			p.waits++
			waiting = min(cmp.Or(waiting, tick), time.Duration(p.waits)*time.Millisecond)
			r.MaxWaitMillis = int32(waiting.Milliseconds())
			continue
		}
		m := f.members[p.TopicPartition]
		if m == nil || m.of != p || m.sent != p.position() {
			m = &member{of: p, sent: p.position()}
			f.members[p.TopicPartition], f.names[p.source.id] = m, p.Topic
			m.sent.addTo(r)
		}
		if !p.heard && f.epoch > 0 { // a session says nothing about a partition that it knows, unless that changes
			f.epoch = 0
			return f.request()
		} else if !p.heard {
			r.MinBytes = 0
		}
		p.waits, m.turn, f.asked = 0, f.turn, append(f.asked, m)
	}
	if len(f.asked) > 0 && len(f.asked) < len(f.members) {
		f.forget(r)
	}
	return r, waiting
}

func (f *fetcher) forget(r *kmsg.FetchRequest) {
	var dropped []place
	for tp, m := range f.members { // any order
		if m.turn != f.turn {
			dropped = append(dropped, m.sent.place)
			delete(f.members, tp)
		}
	}
	slices.SortFunc(dropped, func(a, b place) int { return a.Compare(b.TopicPartition) })
	for _, p := range dropped {
		r.ForgottenTopics = append(r.ForgottenTopics, kmsg.FetchRequestForgottenTopic{Topic: p.Topic, TopicID: p.id, Partitions: []int32{p.Partition}})
	}
}

func (f *fetcher) apply(t *task, r *kmsg.FetchResponse, sentAt int64) {
	if f.session, f.epoch = r.SessionID, max(f.epoch+1, 0); f.session == 0 {
		f.epoch = 0
	}
	var outside []*member
	for _, topic := range r.Topics {
		for i := range topic.Partitions {
			result := &topic.Partitions[i]
			switch m := f.members[kafka.TopicPartition{Topic: cmp.Or(topic.Topic, f.names[topic.TopicID]), Partition: result.Partition}]; {
			case !m.current():
			case result.ErrorCode == kafka.OffsetOutOfRange.Code() || result.ErrorCode == 0 && result.HighWatermark < m.of.next:
				outside = append(outside, m)
			default:
				if err := m.of.receive(result); err != nil {
					m.of.halt(err)
				}
			}
		}
	}
	for _, m := range f.asked {
		if p := m.of; p.matches && p.next >= p.end && p.topic.TombstoneMs >= 0 && r.ThrottleMillis == 0 {
			p.caughtUp = sentAt
		}
	}
	if len(outside) > 0 {
		f.measure(t, outside)
	}
}

// measure asks for the ranges of the partitions whose copies end outside them.
func (f *fetcher) measure(t *task, outside []*member) {
	var places []place
	for _, m := range outside {
		places, m.of.matches = append(places, m.sent.place), false
	}
	starts, noStart := listOffsets(t, f.source, places, replica.EarliestTimestamp, 0)
	ends, noEnd := listOffsets(t, f.source, places, replica.LatestTimestamp, 0)
	for _, m := range outside {
		start, hasStart := starts[m.sent.TopicPartition]
		end, hasEnd := ends[m.sent.TopicPartition]
		if !m.current() {
			continue
		}
		if !hasStart || !hasEnd {
			m.of.halt(cmp.Or(noStart, noEnd, errNoLeader))
		} else if err := m.of.relocate(start, end); err != nil {
			m.of.halt(err)
		}
	}
}
