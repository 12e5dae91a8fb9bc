package link

// A Gregor source lists the erasures whose tombstones it still has. The copy has the same offsets, so it can repeat each one as
// soon as it has the tombstone; see package erasure. The pilot asks only for erasures that are newer than those it knows, and
// keeps those that have not arrived, so it can finish them and report them after the source is gone. A new controller asks
// for all of them again, and finds most in the metadata. An open topic gets no more tombstones, so there the pilot only reports
// the erasures that it has missed.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	maxMissingErasures = 100_000 // as many as a source keeps
	erasuresPerRound   = 100
)

// sourceErasures is what a pilot knows of the source's erasures.
type sourceErasures struct {
	after   map[kafka.TopicID]uint64 // the last ticket, by the id of the copy
	missing []missingErasure         // the next to try comes first
	missed  map[kafka.TopicID]string // the name of the last one whose tombstone an open topic has not copied
	listed  bool                     // the source has listed all of them at least once
	isKafka bool                     // it cannot erase
}

// missingErasure is an erasure that this cluster has not recorded.
type missingErasure struct {
	wire.EraseBefore
	copy   kafka.TopicID
	early  bool   // it is older than the copy, which therefore has at most its tombstone
	reason string // of the last attempt
}

// followErasures repeats the source's erasures in the topics that are not open.
func (r *round) followErasures(t *task) error {
	copies := map[string]metadata.LinkedTopic{}
	for _, topic := range r.topics() {
		if !kafka.IsServiceTopic(topic.Name) {
			copies[topic.Name] = topic
		}
	}
	var err error
	if r.layout.cluster == r.link.Cluster && !r.erasures.isKafka && len(copies) > 0 {
		err = r.listErasures(t, copies)
	}
	r.noteMissedErasures(copies)
	r.dropErasures(copies)
	r.repeatErasures(t)
	return err
}

func (r *round) listErasures(t *task, copies map[string]metadata.LinkedTopic) error {
	e := &r.erasures
	query, after := wire.ErasureQuery{After: map[string]uint64{}}, map[kafka.TopicID]uint64{}
	for name, topic := range copies { // any order
		after[topic.ID] = e.after[topic.ID]
		if _, err := r.layout.find(r.link, &topic); err == nil {
			query.After[name] = after[topic.ID]
		}
	}
	if e.after = after; len(e.missing) >= maxMissingErasures {
		return nil
	}
	request := kmsg.NewPtrDescribeProducersRequest()
	wire.SetTag(&request.UnknownTags, wire.ErasuresTag, query)
	response, err := call[*kmsg.DescribeProducersResponse](t, r.source.Call, kafka.NoNode, request)
	var list wire.ErasureList
	if err == nil && !wire.Tag(&response.UnknownTags, wire.ErasuresTag, &list) {
		gregor, err := givesStoredBatches(t, r.source) // an older version erases, but does not tell
		e.isKafka = err == nil && !gregor
		return err
	}
	if err != nil || list.Error != "" {
		return fmt.Errorf("cannot list the source's erasures: %w", cmp.Or(err, errors.New(list.Error)))
	}
	for _, one := range list.Erasures {
		if topic, has := copies[one.Topic]; has && one.Ticket > e.after[topic.ID] {
			e.after[topic.ID] = one.Ticket
			if one.TopicID == topic.SourceID.String() {
				e.missing = append(e.missing, missingErasure{EraseBefore: one.EraseBefore, copy: topic.ID, early: topic.Begun == 0})
			}
		}
	}
	if list.More {
		r.hurry.Store(true)
		return errors.New("the source has more erasures to list")
	}
	e.listed = true
	return nil
}

// noteMissedErasures remembers the erasures that came too late for a topic.
func (r *round) noteMissedErasures(copies map[string]metadata.LinkedTopic) {
	missed := map[kafka.TopicID]string{}
	for _, topic := range copies { // any order
		if name, has := r.erasures.missed[topic.ID]; has {
			missed[topic.ID] = name
		}
	}
	for _, e := range r.erasures.missing {
		if topic := copies[e.Topic]; topic.ID == e.copy && topic.State.Open() && e.isBeyond(topic.Ends) {
			missed[topic.ID] = e.name()
		}
	}
	r.erasures.missed = missed
}

// isBeyond reports whether a copy with these ends lacks one of the erasure's tombstones.
func (e missingErasure) isBeyond(ends []int64) bool {
	for n, offset := range e.Tombstones { // any order
		if n >= 0 && int(n) < len(ends) && offset >= ends[n] {
			return true
		}
	}
	return false
}

// dropErasures forgets those that this cluster has recorded, and those of topics that are open or gone.
func (r *round) dropErasures(copies map[string]metadata.LinkedTopic) {
	type id struct {
		topic  kafka.TopicID
		ticket uint64
	}
	if len(r.erasures.missing) == 0 {
		return
	}
	recorded := map[id]bool{}
	for e := range r.Image().AllErasures {
		recorded[id{e.Topic, e.Ticket}] = true
	}
	r.erasures.missing = slices.DeleteFunc(r.erasures.missing, func(e missingErasure) bool {
		return copies[e.Topic].ID != e.copy || copies[e.Topic].State.Open() || recorded[id{e.copy, e.Ticket}]
	})
}

// repeatErasures tries some of the missing erasures, and puts those that fail last.
func (r *round) repeatErasures(t *task) {
	count := min(len(r.erasures.missing), erasuresPerRound)
	tried := r.erasures.missing[:count]
	r.erasures.missing = r.erasures.missing[count:]
	for _, e := range tried {
		if topic, _ := r.Image().LinkedTopic(e.Topic); topic.State == wire.Failed { // its records may be others than the source's
			e.reason = "the topic has failed"
			r.erasures.missing = append(r.erasures.missing, e)
			continue
		}
		state, err := loop.Await(t.Task, func(done func(wire.Erased, error)) {
			route.Relay(r.Cluster, wire.RelayEraseBefore, e.EraseBefore, done)
		})
		switch {
		case err != nil:
			e.reason = err.Error()
		case state.Recorded:
			r.Logger.Info("repeating an erasure of a link's source", "link", r.name, "topic", e.Topic, "erasure", e.name())
			continue
		case e.early && state.Refused == wire.NoTombstone:
			continue
		default:
			e.reason = slices.Concat(state.Waiting, []string{state.Refused})[0]
		}
		r.erasures.missing = append(r.erasures.missing, e)
	}
}

// addErasures adds the erasures that have not arrived to the source's side. It follows addTopics.
func (s *sides) addErasures() {
	if !s.erasures.listed && !s.erasures.isKafka && len(s.there.Topics) > 0 {
		s.there.Fail(inventory.Erasure, errors.New("the source has not listed them for this controller, or runs an older version"))
	}
	s.here.Remedies[inventory.Erasure] = "let the link copy the tombstone, or run: gregor topic erase {topic} --key KEY"
	for _, e := range s.erasures.missing {
		if topic, has := s.there.Topics[e.Topic]; has && !e.early {
			topic.Erasures = append(topic.Erasures, e.name()+" ("+cmp.Or(e.reason, "it is next")+")")
			s.there.Topics[e.Topic] = topic
		}
	}
}

// name says which erasure it is, without its key.
func (e missingErasure) name() string {
	first := slices.Min(append(slices.Collect(maps.Keys(e.Tombstones)), math.MaxInt32))
	return fmt.Sprintf("%s, with its tombstone at offset %d of partition %d",
		time.UnixMilli(int64(e.Ticket)).UTC().Format(time.RFC3339), e.Tombstones[first], first)
}
