package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// readKey answers a DescribeProducers request that holds a wire.KeyQuery.
func (a *API) readKey(r *request, q wire.KeyQuery) {
	var number int32
	if t := a.Image().Topic(q.Topic); t != nil {
		number = kafka.PartitionOf(q.Key, len(t.Partitions))
	}
	p, missing := r.partition(auth.Read, q.Topic, number)
	page, err := wire.KeyPage{}, error(missing)
	if missing == kafka.None {
		page, err = p.ReadKey(q)
	}
	if err != nil {
		page = wire.KeyPage{Code: kafka.AsErrorCode(err).Code(), Message: err.Error()}
	}
	resp := kmsg.NewPtrDescribeProducersResponse()
	page.Partition, resp.ThrottleMillis = number, r.session.charge(r.session.throttle.quotas[quota.Fetch], float64(len(page.Batch)))
	wire.SetTag(&resp.UnknownTags, wire.KeyTag, page)
	resp.UnknownTags.Set(wire.KeyRecordsTag, page.Batch)
	r.reply(resp)
}

// erase answers a DeleteRecords request that holds a wire.Erase.
func (a *API) erase(r *request, e wire.Erase) {
	reply := func(state wire.Erased) {
		resp := kmsg.NewPtrDeleteRecordsResponse()
		wire.SetTag(&resp.UnknownTags, wire.EraseTag, state)
		r.reply(resp)
	}
	if !r.may(auth.Delete, auth.Topic, e.Topic) {
		reply(wire.Erased{Refused: "erasing needs the permission Delete on the topic"})
		return
	}
	a.Erasures.Command(e, reply)
}

// auditedErasure is like auditedRepair, for a wire.Erase. It never shows the key.
func auditedErasure(request kmsg.Request, response kmsg.Response) (change any, changed, ok bool) {
	var e wire.Erase
	var state wire.Erased
	if req, is := request.(*kmsg.DeleteRecordsRequest); !is || !wire.Tag(&req.UnknownTags, wire.EraseTag, &e) {
		return nil, false, false
	}
	resp, is := response.(*kmsg.DeleteRecordsResponse)
	changed = is && wire.Tag(&resp.UnknownTags, wire.EraseTag, &state) && (state.First || state.Done)
	return map[string]any{"Topic": e.Topic, "ErasedKeyHash": state.KeyHash, "Done": state.Done}, changed, true
}
