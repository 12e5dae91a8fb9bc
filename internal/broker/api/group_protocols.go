package api

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// disabledProtocol returns the response to a request of a group protocol that is turned off, or nil for any other
// request. As in Kafka, the client gets a bare UNSUPPORTED_VERSION before any other check, even that of its permissions.
// Clients take that error as the sign to use the classic protocol, or to tell their user so.
func (a *API) disabledProtocol(body kmsg.Request) kmsg.Response {
	switch body.(type) {
	case *kmsg.ConsumerGroupHeartbeatRequest, *kmsg.ConsumerGroupDescribeRequest:
		if a.Groups.ConsumerEnabled() {
			return nil
		}
	case *kmsg.StreamsGroupHeartbeatRequest, *kmsg.StreamsGroupDescribeRequest,
		*kmsg.StreamsGroupTopologyDescriptionUpdateRequest:
		if a.Groups.StreamsEnabled() {
			return nil
		}
	case *kmsg.ShareGroupHeartbeatRequest, *kmsg.ShareGroupDescribeRequest, *kmsg.ShareFetchRequest,
		*kmsg.ShareAcknowledgeRequest, *kmsg.DescribeShareGroupOffsetsRequest, *kmsg.AlterShareGroupOffsetsRequest,
		*kmsg.DeleteShareGroupOffsetsRequest:
		if a.Image().Feature(group.ShareVersion) > 0 {
			return nil
		}
	default:
		return nil
	}
	return failGroups(body, kafka.UnsupportedVersion.Code())
}

// failGroups returns a response with the error for each group in the request, or for the whole request if it is about
// one group.
func failGroups(body kmsg.Request, code int16) kmsg.Response {
	response := body.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, id := range body.(*kmsg.ConsumerGroupDescribeRequest).Groups {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, code
			resp.Groups = append(resp.Groups, g)
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, id := range body.(*kmsg.StreamsGroupDescribeRequest).Groups {
			g := kmsg.NewStreamsGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = id, code
			resp.Groups = append(resp.Groups, g)
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, id := range body.(*kmsg.ShareGroupDescribeRequest).GroupIDs {
			g := kmsg.NewShareGroupDescribeResponseGroup()
			g.GroupID, g.ErrorCode = id, code
			resp.Groups = append(resp.Groups, g)
		}
	case *kmsg.DescribeShareGroupOffsetsResponse:
		for _, g := range body.(*kmsg.DescribeShareGroupOffsetsRequest).Groups {
			resp.Groups = append(resp.Groups, describedShareGroup{GroupID: g.GroupID, ErrorCode: code})
		}
	default:
		reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").SetInt(int64(code))
	}
	return response
}
