package api

import (
	"reflect"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Stats counts logins, and the requests that failed, were denied or were throttled.
type Stats struct {
	// Results is indexed by API key. Each request is counted at most once, according to the first error in its
	// response.
	Results [128]struct{ Failed, Denied, Throttled atomic.Int64 }
	// Denied counts the operations that no ACL allowed, by the type of their resource.
	Denied loop.Tally[auth.ResourceType]
	// DeniedByGroup counts those of them that an ACL denied to a group, by the auth.Groups.State of the client.
	DeniedByGroup loop.Tally[string]
	// Logins and FailedLogins count SASL logins by mechanism.
	Logins, FailedLogins loop.Tally[string]
}

// count counts the result of a request. It does nothing for a request that succeeded without a delay.
func (s *Stats) count(key int16, code kafka.ErrorCode, throttle int32) {
	if code == kafka.None && throttle == 0 || key < 0 || int(key) >= len(s.Results) {
		return
	}
	switch results := &s.Results[key]; code {
	case kafka.None:
		results.Throttled.Add(1)
	case kafka.TopicAuthorizationFailed, kafka.GroupAuthorizationFailed, kafka.ClusterAuthorizationFailed,
		kafka.TransactionalIDAuthorizationFailed, kafka.DelegationTokenAuthorizationFailed:
		results.Denied.Add(1)
	default:
		results.Failed.Add(1)
	}
}

// errorOf returns the error that a response counts as.
func errorOf(response kmsg.Response) kafka.ErrorCode {
	depth := 2 // topics and their partitions
	if response.Key() == int16(kmsg.Metadata) {
		depth = 1 // an error on a partition does not mean that the Metadata request failed
	}
	return firstError(reflect.ValueOf(response).Elem(), depth)
}

// firstError returns the first error code in a response, searching nested lists down to the given depth. It uses
// reflection, which is slow, but Produce and Fetch responses have their own encoders and never come here.
func firstError(response reflect.Value, depth int) kafka.ErrorCode {
	for i := range response.NumField() {
		switch field := response.Field(i); {
		case field.Kind() == reflect.Int16 && field.Int() != 0 && response.Type().Field(i).Name == "ErrorCode":
			return kafka.ErrorCode(field.Int())
		case depth > 0 && field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct:
			for j := range field.Len() {
				if code := firstError(field.Index(j), depth-1); code != kafka.None {
					return code
				}
			}
		}
	}
	return kafka.None
}
