package sharestate

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// The coordinator's five APIs have the same shape: each applies one operation to a list of share partitions. This file
// converts their requests to operations, and the results to responses.

// request is a decoded request. respond builds the response, using next to get the result of each call in order.
type request struct {
	op      Operation
	calls   []call
	respond func(next func() Result) kmsg.Response
}

type call struct {
	partition kafka.SharePartition
	arg       State
}

func (q *request) add(group string, topic kafka.TopicID, number int32, arg State) {
	q.calls = append(q.calls, call{kafka.SharePartition{Group: group, Topic: topic, Partition: number}, arg})
}

// decode returns nil if the request is not for the share coordinator.
func decode(body kmsg.Request) *request {
	switch req := body.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		return initializeRequest(req)
	case *kmsg.ReadShareGroupStateRequest:
		return readRequest(req)
	case *kmsg.WriteShareGroupStateRequest:
		return writeRequest(req)
	case *kmsg.DeleteShareGroupStateRequest:
		return deleteRequest(req)
	case *kmsg.ReadShareGroupStateSummaryRequest:
		return summarizeRequest(req)
	}
	return nil
}

// maxCalls limits the partitions in one request. Gregor's nodes send only one.
const maxCalls = 1000

// excessive reports whether a request has too many partitions, or repeats one. Each repetition would add the
// partition's whole state to the response.
func (q *request) excessive() bool {
	if len(q.calls) < 2 || len(q.calls) > maxCalls {
		return len(q.calls) > maxCalls
	}
	seen := make(map[kafka.SharePartition]bool, len(q.calls))
	for _, c := range q.calls {
		seen[c.partition] = true
	}
	return len(seen) < len(q.calls)
}

// Handle handles a request to one of the coordinator's APIs.
func (s *Service) Handle(body kmsg.Request, reply func(kmsg.Response)) {
	q := decode(body)
	if q.excessive() {
		reply(q.respond(func() Result { return Result{Code: kafka.InvalidRequest} }))
		return
	}
	statemachine.Gather(len(q.calls), func(i int, done func(Result)) {
		s.Do(q.op, q.calls[i].partition, q.calls[i].arg, done)
	}, func(results []Result) {
		i := -1
		reply(q.respond(func() Result { i++; return results[i] }))
	})
}

// Refusal returns a response that fails all partitions of a request, or nil if the request is not for the share
// coordinator.
func Refusal(body kmsg.Request, code kafka.ErrorCode) kmsg.Response {
	if q := decode(body); q != nil {
		return q.respond(func() Result { return Result{Code: code} })
	}
	return nil
}

func changeOf(p kmsg.WriteShareGroupStateRequestTopicPartition, version int16) State {
	change := State{StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, Start: p.StartOffset, Complete: -1}
	if version >= 1 {
		change.Complete = p.DeliveryCompleteCount
	}
	for _, b := range p.StateBatches {
		change.Batches = append(change.Batches,
			Batch{b.FirstOffset, b.LastOffset, Delivery(b.DeliveryState), b.DeliveryCount})
	}
	return change
}

func initializeRequest(req *kmsg.InitializeShareGroupStateRequest) *request {
	q := &request{op: Initialize}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.add(req.GroupID, t.TopicID, p.Partition, State{StateEpoch: p.StateEpoch, Start: p.StartOffset})
		}
	}
	q.respond = func(next func() Result) kmsg.Response {
		resp := kmsg.NewPtrInitializeShareGroupStateResponse()
		for _, t := range req.Topics {
			topic := kmsg.InitializeShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				r, out := next(), kmsg.NewInitializeShareGroupStateResponseTopicPartition()
				out.Partition, out.ErrorCode = p.Partition, r.Code.Code()
				topic.Partitions = append(topic.Partitions, out)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp
	}
	return q
}

func readRequest(req *kmsg.ReadShareGroupStateRequest) *request {
	q := &request{op: Read}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.add(req.GroupID, t.TopicID, p.Partition, State{LeaderEpoch: p.LeaderEpoch})
		}
	}
	q.respond = func(next func() Result) kmsg.Response {
		resp := kmsg.NewPtrReadShareGroupStateResponse()
		for _, t := range req.Topics {
			topic := kmsg.ReadShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				r, out := next(), kmsg.NewReadShareGroupStateResponseTopicPartition()
				out.Partition, out.ErrorCode = p.Partition, r.Code.Code()
				out.StateEpoch, out.StartOffset = r.StateEpoch, r.Start
				for _, b := range r.Batches {
					out.StateBatches = append(out.StateBatches,
						kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
							FirstOffset: b.First, LastOffset: b.Last, DeliveryState: int8(b.State),
							DeliveryCount: b.Count})
				}
				topic.Partitions = append(topic.Partitions, out)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp
	}
	return q
}

func writeRequest(req *kmsg.WriteShareGroupStateRequest) *request {
	q := &request{op: Write}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.add(req.GroupID, t.TopicID, p.Partition, changeOf(p, req.Version))
		}
	}
	q.respond = func(next func() Result) kmsg.Response {
		resp := kmsg.NewPtrWriteShareGroupStateResponse()
		for _, t := range req.Topics {
			topic := kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				r, out := next(), kmsg.NewWriteShareGroupStateResponseTopicPartition()
				out.Partition, out.ErrorCode = p.Partition, r.Code.Code()
				topic.Partitions = append(topic.Partitions, out)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp
	}
	return q
}

func deleteRequest(req *kmsg.DeleteShareGroupStateRequest) *request {
	q := &request{op: Delete}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.add(req.GroupID, t.TopicID, p.Partition, State{})
		}
	}
	q.respond = func(next func() Result) kmsg.Response {
		resp := kmsg.NewPtrDeleteShareGroupStateResponse()
		for _, t := range req.Topics {
			topic := kmsg.DeleteShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				r, out := next(), kmsg.NewDeleteShareGroupStateResponseTopicPartition()
				out.Partition, out.ErrorCode = p.Partition, r.Code.Code()
				topic.Partitions = append(topic.Partitions, out)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp
	}
	return q
}

func summarizeRequest(req *kmsg.ReadShareGroupStateSummaryRequest) *request {
	q := &request{op: Summarize}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.add(req.GroupID, t.TopicID, p.Partition, State{})
		}
	}
	q.respond = func(next func() Result) kmsg.Response {
		resp := kmsg.NewPtrReadShareGroupStateSummaryResponse()
		for _, t := range req.Topics {
			topic := kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				r, out := next(), kmsg.NewReadShareGroupStateSummaryResponseTopicPartition()
				out.Partition, out.ErrorCode = p.Partition, r.Code.Code()
				out.StateEpoch, out.LeaderEpoch = r.StateEpoch, r.LeaderEpoch
				out.StartOffset, out.DeliveryCompleteCount = r.Start, r.Complete
				topic.Partitions = append(topic.Partitions, out)
			}
			resp.Topics = append(resp.Topics, topic)
		}
		return resp
	}
	return q
}
