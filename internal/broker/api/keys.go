package api

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

func (a *API) readKey(r commandRequest, q wire.KeyQuery, done func(wire.KeyPage, effect)) {
	var number int32
	if t := a.Image().Topic(q.Topic); t != nil {
		number = kafka.PartitionOf(q.Key, len(t.Partitions))
	}
	p, missing := a.partition(q.Topic, number)
	page, err := wire.KeyPage{}, error(missing)
	if missing == kafka.None {
		page, err = p.ReadKey(q)
		records := 0.0
		if len(page.Batch) >= record.HeaderSize {
			records = float64(record.Batch(page.Batch).Count())
		}
		r.reader().Use(a.Runtime.Now(), usage.Use{Topic: p.TopicID, Access: usage.Reads}, records, len(page.Batch))
	}
	if err != nil {
		page = refusedPage(err)
	}
	page.Partition = number
	resp := r.response.(*kmsg.DescribeProducersResponse)
	resp.ThrottleMillis = r.session.charge(r.session.throttle.quotas[quota.Fetch], float64(len(page.Batch)))
	resp.UnknownTags.Set(wire.KeyRecordsTag, page.Batch)
	done(page, unchanged)
}

func refusedPage(err error) wire.KeyPage {
	return wire.KeyPage{Code: kafka.AsErrorCode(err).Code(), Message: err.Error()}
}

func (a *API) erase(_ commandRequest, e wire.Erase, done func(wire.Erased, effect)) {
	a.Erasures.Command(e, withErasureEffect(done))
}

func (a *API) eraseBefore(_ commandRequest, e wire.EraseBefore, done func(wire.Erased, effect)) {
	a.Erasures.CommandBefore(e, withErasureEffect(done))
}

func (a *API) listErasures(r commandRequest, q wire.ErasureQuery, done func(wire.ErasureList, effect)) {
	for _, topic := range slices.Sorted(maps.Keys(q.After)) {
		if !r.may(auth.Read, auth.Topic, topic) {
			done(refusedList(fmt.Errorf("it needs the permission Read on the topic %.250s", topic)), unchanged)
			return
		}
	}
	done(a.Erasures.List(q), unchanged)
}

func refusedList(err error) wire.ErasureList { return wire.ErasureList{Error: err.Error()} }

func withErasureEffect(done func(wire.Erased, effect)) func(wire.Erased) {
	return func(state wire.Erased) {
		switch {
		case state.First || state.Done:
			done(state, changed)
		case state.Recorded || state.Refused != "":
			done(state, unchanged)
		default: // the leaders append tombstones before the erasure is recorded
			done(state, unfinished)
		}
	}
}

func refusedErasure(err error) wire.Erased {
	if errors.Is(err, kafka.TopicAuthorizationFailed) {
		return wire.Erased{Refused: "erasing needs the permission Delete on the topic"}
	}
	return wire.Erased{Refused: err.Error()}
}

// erasureEntry never shows the key.
func erasureEntry(e wire.Erase, state wire.Erased) map[string]any {
	return map[string]any{"Topic": AuditText(e.Topic), "ErasedKeyHash": state.KeyHash, "Done": state.Done}
}

func erasureBeforeEntry(e wire.EraseBefore, state wire.Erased) map[string]any {
	return map[string]any{"Topic": AuditText(e.Topic), "ErasedKeyHash": "as in the original topic", "Done": state.Done}
}
