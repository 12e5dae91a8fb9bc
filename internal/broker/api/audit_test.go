package api

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestAuditRecognizesFailedChanges(t *testing.T) {
	failed, ok := kafka.InvalidRequest.Code(), kafka.None.Code()
	topics := func(codes ...int16) kmsg.Response {
		resp := kmsg.NewPtrCreateTopicsResponse()
		for _, code := range codes {
			resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{ErrorCode: code})
		}
		return resp
	}
	elections := kmsg.NewPtrElectLeadersResponse()
	elections.Topics = []kmsg.ElectLeadersResponseTopic{{Partitions: []kmsg.ElectLeadersResponseTopicPartition{{ErrorCode: failed}}}}
	for _, c := range []struct {
		resp  kmsg.Response
		wrong bool
	}{
		{topics(ok), false}, {topics(failed, ok), false}, {topics(failed, failed), true}, {elections, true},
		{&kmsg.UpdateFeaturesResponse{ErrorCode: failed}, true}, {&kmsg.UpdateFeaturesResponse{}, false},
	} {
		if parts, wrong := countErrors(reflect.ValueOf(c.resp)); (parts > 0 && parts == wrong) != c.wrong {
			t.Errorf("%+v: %d of %d parts failed", c.resp, wrong, parts)
		}
	}
}

func TestAuditLimitsLargeRequests(t *testing.T) {
	req := kmsg.NewPtrCreateTopicsRequest()
	for range 10_000 {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: strings.Repeat("x", 10_000), Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "k", Value: kmsg.StringPtr("secret")}}})
	}
	left := maxAuditedValues
	text, err := json.Marshal((&auditor{left: left}).audited(reflect.ValueOf(req)))
	if err != nil || len(text) > 2*maxAuditedValues*maxAuditedText || !strings.Contains(string(text), `"Name":"k"`) || strings.Contains(string(text), "secret") {
		t.Errorf("%d bytes, %v: %.300s", len(text), err, text)
	}
}
