package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/share"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// handleShareAcknowledge acknowledges records that a member of a share group has acquired (KIP-932, KIP-1222).
func handleShareAcknowledge(a *API, r *request) {
	req := r.body.(*kmsg.ShareAcknowledgeRequest)
	q, failure := r.shareRequest(req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck)
	if failure.Code != kafka.None {
		answerShareAcknowledge(r, &share.Response{Failure: failure})
		return
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			want := q.partition(t.TopicID, p.Partition)
			for _, b := range p.AcknowledgementBatches {
				want.Acknowledgements = append(want.Acknowledgements,
					share.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
			}
		}
	}
	a.Shares.Handle(&q.Request, func(resp *share.Response) { answerShareAcknowledge(r, resp) })
}

func answerShareAcknowledge(r *request, from *share.Response) {
	resp := &kmsg.ShareAcknowledgeResponse{ErrorCode: from.Failure.Code.Code(), ErrorMessage: message(from.Failure.Message),
		AcquisitionLockTimeoutMillis: int32(from.LockDuration.Milliseconds())}
	var endpoints []wire.Endpoint
	for i, p := range from.Results {
		if i == 0 || from.Results[i-1].Topic != p.Topic {
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: p.Topic})
		}
		leader, epoch := r.otherLeader(&p, &endpoints)
		topic := &resp.Topics[len(resp.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{
			Partition: p.Number, ErrorCode: p.Acknowledge.Code.Code(), ErrorMessage: message(p.Acknowledge.Message),
			CurrentLeader: kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader{LeaderID: int32(leader),
				LeaderEpoch: epoch}})
	}
	for _, e := range endpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints,
			kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: int32(e.Node), Host: e.Host, Port: e.Port,
				Rack: message(e.Rack)})
	}
	r.reply(resp)
}
