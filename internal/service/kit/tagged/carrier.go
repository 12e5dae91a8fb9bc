package tagged

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// newCarrier returns a request that names no partitions, and its tags.
func newCarrier(key kmsg.Key) (kmsg.Request, *kmsg.Tags) {
	switch r := key.Request().(type) {
	case *kmsg.AlterReplicaLogDirsRequest:
		return r, &r.UnknownTags
	case *kmsg.DeleteRecordsRequest:
		return r, &r.UnknownTags
	case *kmsg.DescribeLogDirsRequest:
		r.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil means all
		return r, &r.UnknownTags
	case *kmsg.DescribeProducersRequest:
		return r, &r.UnknownTags
	}
	panic(key.Name() + " carries no commands")
}

func tagsOf(response kmsg.Response) *kmsg.Tags {
	switch r := response.(type) {
	case *kmsg.AlterReplicaLogDirsResponse:
		return &r.UnknownTags
	case *kmsg.DeleteRecordsResponse:
		return &r.UnknownTags
	case *kmsg.DescribeLogDirsResponse:
		return &r.UnknownTags
	case *kmsg.DescribeProducersResponse:
		return &r.UnknownTags
	}
	panic(kmsg.NameForKey(response.Key()) + " carries no answers")
}

// withTimeout makes the client wait longer for a request's response.
func withTimeout(request kmsg.Request, timeout time.Duration) kmsg.Request {
	slow, hasTimeout := request.(timedRequest)
	if !hasTimeout {
		slow = &slowRequest{Request: request}
	}
	slow.SetTimeout(int32(timeout.Milliseconds()))
	return slow
}

type timedRequest interface {
	kmsg.TimeoutRequest
	kmsg.Request
	kmsg.SetTimeoutRequest
}

// slowRequest has a timeout that only the client sees.
type slowRequest struct {
	kmsg.Request
	millis int32
}

func (r *slowRequest) Timeout() int32          { return r.millis }
func (r *slowRequest) SetTimeout(millis int32) { r.millis = millis }
