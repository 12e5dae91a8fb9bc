package controller

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func (c *cluster) createACLs(from, n int) (codes map[kafka.ErrorCode]int) {
	req := kmsg.NewPtrCreateACLsRequest()
	for i := range n {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			ResourceName: fmt.Sprint("topic-", from+i), Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow})
	}
	codes = map[kafka.ErrorCode]int{}
	c.CreateACLs(req, func(resp *kmsg.CreateACLsResponse) {
		for _, r := range resp.Results {
			codes[kafka.ErrorCode(r.ErrorCode)]++
		}
	})
	c.settle()
	return codes
}

func TestNumberOfACLsIsLimited(t *testing.T) {
	c := newCluster(t, 0)
	if got := c.createACLs(0, maxRecords+1); got[kafka.None] != maxRecords || got[kafka.PolicyViolation] != 1 {
		t.Errorf("too many ACLs in one request: %v", got)
	}
	for from := maxRecords; from < maxACLs; from += maxRecords {
		if got := c.createACLs(from, maxRecords); got[kafka.None] != maxRecords {
			t.Fatalf("from %d: %v", from, got)
		}
	}
	if got := c.createACLs(maxACLs-1, 2); got[kafka.None] != 1 || got[kafka.PolicyViolation] != 1 {
		t.Errorf("creating an existing ACL and one beyond the limit: %v", got)
	}
	remove := func(filters int, name *string) (code kafka.ErrorCode, matches int) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for range filters {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, ResourceName: name, Operation: 1, PermissionType: 1})
		}
		c.DeleteACLs(req, func(resp *kmsg.DeleteACLsResponse) {
			code, matches = kafka.ErrorCode(resp.Results[0].ErrorCode), len(resp.Results[0].MatchingACLs)
		})
		c.settle()
		return code, matches
	}
	for _, r := range []struct {
		filters, matches int
		name             *string
		code             kafka.ErrorCode
	}{
		{1, 0, nil, kafka.InvalidRequest}, // matches too many ACLs
		{maxACLComparisons/maxACLs + 1, 0, kmsg.StringPtr("topic-1"), kafka.InvalidRequest},
		{2, 1, kmsg.StringPtr("topic-1"), kafka.None},
		{1, 0, kmsg.StringPtr("topic-1"), kafka.None},
	} {
		if code, matches := remove(r.filters, r.name); code != r.code || matches != r.matches {
			t.Errorf("%d filters: %v with %d matches", r.filters, code, matches)
		}
	}
}
