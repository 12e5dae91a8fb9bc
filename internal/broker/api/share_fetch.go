package api

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/share"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// handleShareFetch acknowledges records and acquires new ones for a member of a share group (KIP-932, KIP-1206,
// KIP-1222).
func handleShareFetch(a *API, r *request) {
	req := r.body.(*kmsg.ShareFetchRequest)
	fail := func(f kafka.Error) {
		r.reply(&kmsg.ShareFetchResponse{ErrorCode: f.Code.Code(), ErrorMessage: message(f.Message)})
	}
	q, failure := r.shareRequest(req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck)
	switch {
	case failure.Code != kafka.None:
	case req.IsRenewAck && (req.MaxWaitMillis != 0 || req.MinBytes != 0 || req.MaxBytes != 0 || req.MaxRecords != 0):
		failure = kafka.Error{Code: kafka.InvalidRequest,
			Message: "A request that renews locks cannot fetch records."}
	case req.ShareAcquireMode != 0 && req.ShareAcquireMode != 1:
		failure = kafka.Error{Code: kafka.InvalidRequest, Message: "The acquire mode is unknown."}
	}
	if failure.Code != kafka.None {
		fail(failure)
		return
	}
	q.Fetch, q.Strict, q.MaxWait = true, req.ShareAcquireMode == 1, time.Duration(req.MaxWaitMillis)*time.Millisecond
	q.Meter = r.reader()
	q.MinBytes, q.MaxBytes, q.MaxRecords, q.BatchSize = req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			want := q.partition(t.TopicID, p.Partition)
			for _, b := range p.AcknowledgementBatches {
				want.Acknowledgements = append(want.Acknowledgements,
					share.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, number := range t.Partitions {
			q.Forgotten = append(q.Forgotten, share.PartitionID{Topic: t.TopicID, Number: number})
		}
	}
	limit := r.session.throttle.quotas[quota.Fetch]
	if limit.Rate > 0 { // smaller responses keep the quota's throttle delays short
		burst := int32(min(a.Quotas.Burst(limit), math.MaxInt32))
		q.MaxBytes, q.MinBytes = min(q.MaxBytes, burst), min(q.MinBytes, burst)
	}
	*req = kmsg.ShareFetchRequest{Version: req.Version}
	pause := time.Duration(0)
	if !r.park(q.entries()) {
		pause, q.MaxWait = q.MaxWait, 0
	}
	a.Shares.Handle(&q.Request, func(resp *share.Response) {
		if r.isLargeFetch() {
			r.session.fetched(hasSharedRecords(resp), pause)
		}
		if resp.Failure.Code != kafka.None {
			fail(resp.Failure)
		} else {
			answerShareFetch(a, r, resp, limit)
		}
	})
}

func hasSharedRecords(resp *share.Response) bool {
	for i := range resp.Results {
		if len(resp.Results[i].Records) > 0 {
			return true
		}
	}
	return false
}

func answerShareFetch(a *API, r *request, resp *share.Response, limit quota.Quota) {
	var endpoints []wire.Endpoint
	size, code := 0, kafka.None
	results := make([]wire.ShareFetchResult, len(resp.Results))
	for i, p := range resp.Results {
		results[i] = wire.ShareFetchResult{
			Topic: p.Topic, Partition: p.Number, Records: p.Records, Acquired: p.Acquired,
			Error: p.Fetch.Code, Message: p.Fetch.Message,
			AcknowledgeError: p.Acknowledge.Code, AcknowledgeMessage: p.Acknowledge.Message,
		}
		results[i].Leader, results[i].LeaderEpoch = r.otherLeader(&p, &endpoints)
		before := size
		for _, part := range p.Records {
			size += part.Size
		}
		if size > before {
			a.Replicas.CountSharedByRack(size - before)
			if t := a.Replicas.TopicByID(p.Topic); t != nil {
				t.CountShared(p.Number, size-before)
			}
		}
		code = cmp.Or(code, p.Fetch.Code, p.Acknowledge.Code)
	}
	throttle := max(r.throttle, r.session.charge(limit, float64(size)))
	a.Stats.count(r.header.Key, code, throttle)
	lock := int32(resp.LockDuration.Milliseconds())
	frame, splices := wire.AppendShareFetchResponse(r.slot.Buffer(), r.header.Correlation, throttle, lock, results, endpoints)
	if r.receipt.wantsTopics() {
		a.countSharedTopics(r.receipt, results, throttle)
	}
	r.receipt.answered(sizePrefix+int(binary.BigEndian.Uint32(frame)), code, throttle)
	r.slot.Send(frame, splices)
}

// shareRequest builds the request for the share manager.
type shareRequest struct {
	share.Request
	places map[share.PartitionID]int // each partition's index in Partitions
}

// maxShareID limits the length of the group id and the member id in a share session.
const maxShareID = 1 << 10

// shareRequest checks the fields that ShareFetch and ShareAcknowledge have in common.
func (r *request) shareRequest(group, member *string, epoch int32, renews bool) (*shareRequest, kafka.Error) {
	a := r.session.api
	switch {
	case group == nil || *group == "" || len(*group) > maxShareID:
		return nil, kafka.Error{Code: kafka.InvalidRequest, Message: "The group id is missing or too long."}
	case !r.may(auth.Read, auth.Group, *group):
		return nil, kafka.Error{Code: kafka.GroupAuthorizationFailed}
	case member == nil || *member == "" || len(*member) > maxShareID:
		return nil, kafka.Error{Code: kafka.InvalidRequest, Message: "The member id is missing or too long."}
	}
	q := &shareRequest{places: map[share.PartitionID]int{},
		Request: share.Request{Connection: &r.session.shares, Group: *group, Member: *member, Epoch: epoch,
			Renews: renews}}
	if epoch == share.OpenEpoch {
		if q.Client = "address " + r.session.peer.RemoteHost; r.session.principal != auth.Anonymous {
			q.Client = r.session.principal.String()
		}
	}
	if a.Authorizer != nil {
		last, allowed := "", false // the partitions of a topic are usually adjacent
		q.MayRead = func(topic string) bool {
			if topic != last {
				last, allowed = topic, r.may(auth.Read, auth.Topic, topic)
			}
			return allowed
		}
	}
	return q, kafka.Error{}
}

// partition returns the request's entry for a partition, and adds one if necessary.
func (q *shareRequest) partition(topic kafka.TopicID, number int32) *share.RequestPartition {
	id := share.PartitionID{Topic: topic, Number: number}
	i, ok := q.places[id]
	if !ok {
		i = len(q.Partitions)
		q.places[id], q.Partitions = i, append(q.Partitions, share.RequestPartition{PartitionID: id})
	}
	return &q.Partitions[i]
}

// entries counts the request's partitions and acknowledgements.
func (q *shareRequest) entries() int {
	count := len(q.Partitions) + len(q.Forgotten)
	for i := range q.Partitions {
		count += len(q.Partitions[i].Acknowledgements)
	}
	return count
}

// otherLeader returns a partition's leader and leader epoch if the request failed because another node leads the
// partition. It also adds the leader's address to endpoints (KIP-951). Otherwise, both results are -1.
func (r *request) otherLeader(result *share.Result, endpoints *[]wire.Endpoint) (leader kafka.NodeID, epoch int32) {
	if result.Fetch.Code != kafka.NotLeaderOrFollower && result.Acknowledge.Code != kafka.NotLeaderOrFollower {
		return -1, -1
	}
	a := r.session.api
	image := a.Replicas.Image()
	if p := image.TopicByID(result.Topic).Partition(result.Number); p != nil && p.Leader != a.Node {
		if e, ok := a.endpoint(image, r.session.peer, p.Leader); ok {
			*endpoints = addEndpoint(*endpoints, e)
			return p.Leader, p.LeaderEpoch
		}
	}
	return -1, -1
}
