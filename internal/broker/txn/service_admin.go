package txn

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/pattern"
	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// DescribeTransactionsSize estimates the size of a DescribeTransactions response. Only the coordinators' loops know how
// many partitions each transaction has, and this method cannot ask them. The estimate therefore assumes that every
// transaction is as large as possible.
func (s *Service) DescribeTransactionsSize(ids []string) (bytes int64) {
	for _, p := range s.Led() {
		bytes += p.Machine().used.Load()
	}
	bytes = min(bytes, int64(len(ids))*maxTransactionBytes)
	for _, id := range ids {
		bytes += listedBytes + int64(len(id))
	}
	return bytes
}

// DescribeTransactions returns the state of transactional ids.
func (s *Service) DescribeTransactions(req *kmsg.DescribeTransactionsRequest, reply func(*kmsg.DescribeTransactionsResponse)) {
	statemachine.Gather(len(req.TransactionalIDs), func(i int, done func(kmsg.DescribeTransactionsResponseTransactionState)) {
		id := req.TransactionalIDs[i]
		fail := func(code kafka.ErrorCode) {
			resp := kmsg.NewDescribeTransactionsResponseTransactionState()
			resp.TransactionalID, resp.ErrorCode = id, code.Code()
			done(resp)
		}
		if id == "" {
			fail(kafka.InvalidRequest)
			return
		}
		s.decide(id, func(m *Machine, _ *decision) func() {
			t := m.ids[id]
			if t == nil {
				return func() { fail(kafka.TransactionalIDNotFound) }
			}
			return func() { done(t.describe(id)) }
		}, fail)
	}, func(all []kmsg.DescribeTransactionsResponseTransactionState) {
		resp := kmsg.NewPtrDescribeTransactionsResponse()
		resp.Version, resp.TransactionStates = req.Version, all
		reply(resp)
	})
}

func (t *transaction) describe(id string) kmsg.DescribeTransactionsResponseTransactionState {
	resp := kmsg.NewDescribeTransactionsResponseTransactionState()
	resp.TransactionalID, resp.State, resp.TimeoutMillis = id, t.state.String(), t.timeout
	resp.ProducerID, resp.ProducerEpoch, resp.StartTimestamp = t.producer.ID, t.producer.Epoch, t.started
	byTopic(t.partitions, func(name string, partitions []int32) {
		topic := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
		topic.Topic, topic.Partitions = name, partitions
		resp.Topics = append(resp.Topics, topic)
	})
	return resp
}

// listedBytes is the estimated per-id overhead in a ListTransactions response, on top of the length of the id. It
// covers both the decoded and the encoded response.
const listedBytes = 250

// ListTransactionsSize estimates the size of a ListTransactions response. It ignores the request's filters.
func (s *Service) ListTransactionsSize() (bytes int64) {
	for _, p := range s.Led() {
		bytes += p.Machine().listed.Load()
	}
	return bytes
}

// ListTransactions lists the transactional ids that this node coordinates. While some ids are still being loaded, it
// returns an error, which makes clients retry.
func (s *Service) ListTransactions(req *kmsg.ListTransactionsRequest, reply func(*kmsg.ListTransactionsResponse)) {
	resp := kmsg.NewPtrListTransactionsResponse()
	resp.Version = req.Version
	f, ok := newFilter(req, s.now().UnixMilli())
	if !ok {
		resp.ErrorCode = kafka.InvalidRegularExpression.Code()
		reply(resp)
		return
	}
	resp.UnknownStateFilters = f.unknownStates
	type listed struct {
		ids  []kmsg.ListTransactionsResponseTransactionState
		code kafka.ErrorCode
	}
	led := s.Led()
	statemachine.Gather(len(led), func(i int, done func(listed)) {
		led[i].Decide(func(m *Machine, d *decision) {
			ids := m.list(f)
			d.Answer(func(err error) { done(listed{ids, statemachine.CoordinatorError(err)}) })
		}, func(code kafka.ErrorCode) { done(listed{code: code}) })
	}, func(all []listed) {
		for _, l := range all {
			switch l.code {
			case kafka.None:
				resp.TransactionStates = append(resp.TransactionStates, l.ids...)
			case kafka.NotCoordinator: // another node leads the partition now, and lists its ids
			default:
				resp.ErrorCode = l.code.Code()
			}
		}
		if resp.ErrorCode != kafka.None.Code() {
			resp.TransactionStates = nil
		}
		s.matchIDs(f.pattern, resp.TransactionStates, func(matching []kmsg.ListTransactionsResponseTransactionState) {
			resp.TransactionStates = matching
			reply(resp)
		})
	})
}

// matchIDs calls done with the transactional ids that match a pattern, or with all ids if p is nil. It works in short
// rounds with pauses between them, and the coordinator handles other requests in the meantime.
func (s *Service) matchIDs(
	p *pattern.Pattern, ids []kmsg.ListTransactionsResponseTransactionState, done func([]kmsg.ListTransactionsResponseTransactionState),
) {
	if p == nil {
		done(ids)
		return
	}
	var matching []kmsg.ListTransactionsResponseTransactionState
	var next func()
	next = func() {
		for began, steps := s.now(), 0; len(ids) > 0; ids = ids[1:] {
			if steps > pattern.RoundSteps {
				s.loop.After(s.pacer.Pause(began, s.now()), next)
				return
			}
			steps += p.Steps(ids[0].TransactionalID)
			if p.Match(ids[0].TransactionalID) {
				matching = append(matching, ids[0])
			}
		}
		done(matching)
	}
	s.loop.Do(next)
}

func (m *Machine) list(f *filter) (all []kmsg.ListTransactionsResponseTransactionState) {
	for _, id := range slices.Sorted(maps.Keys(m.ids)) {
		if t := m.ids[id]; f.matches(t) {
			one := kmsg.NewListTransactionsResponseTransactionState()
			one.TransactionalID, one.ProducerID, one.TransactionState = id, t.producer.ID, t.state.String()
			all = append(all, one)
		}
	}
	return all
}

// filter selects transactional ids for ListTransactions. The pattern is checked separately, by matchIDs, because
// matching can be slow.
type filter struct {
	anyState      bool
	states        []string
	unknownStates []string         // states in the request that do not exist
	producers     []int64          // empty for all
	startedBefore int64            // in Unix milliseconds; -1 for no limit
	pattern       *pattern.Pattern // for matchIDs; nil for none
}

// newFilter returns the filter that a request specifies. ok is false if its pattern is invalid.
func newFilter(req *kmsg.ListTransactionsRequest, now int64) (f *filter, ok bool) {
	f = &filter{anyState: len(req.StateFilters) == 0, producers: req.ProducerIDFilters, startedBefore: -1}
	for _, name := range req.StateFilters {
		if slices.Contains(stateNames, name) {
			f.states = append(f.states, name)
		} else if !slices.Contains(f.unknownStates, name) {
			f.unknownStates = append(f.unknownStates, name)
		}
	}
	if req.DurationFilterMillis >= 0 {
		f.startedBefore = now - req.DurationFilterMillis
	}
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		var err error
		if f.pattern, err = pattern.Compile(*p); err != nil {
			return nil, false
		}
	}
	return f, true
}

func (f *filter) matches(t *transaction) bool {
	return (f.anyState || slices.Contains(f.states, t.state.String())) &&
		(len(f.producers) == 0 || slices.Contains(f.producers, t.producer.ID)) &&
		(f.startedBefore == -1 || t.started < f.startedBefore)
}
