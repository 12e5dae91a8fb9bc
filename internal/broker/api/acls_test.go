package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// authorized holds the options that make brokers check permissions. The test's clients are super users.
var authorized = []gregortest.Option{
	gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), gregortest.With("super.users", "User:ANONYMOUS")}

func TestACLsWithoutAuthorizer(t *testing.T) {
	t.Parallel()
	p := connect(t, gregortest.Start(t))
	for version := int16(1); version <= 3; version++ {
		describe := kmsg.NewPtrDescribeACLsRequest()
		describe.Version, describe.ResourceType, describe.ResourcePatternType = version, kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		described := p.call(describe).(*kmsg.DescribeACLsResponse)
		want(t, "DescribeAcls", described.ErrorCode, kafka.SecurityDisabled)
		if described.ErrorMessage == nil || *described.ErrorMessage != "No Authorizer is configured on the broker" {
			t.Errorf("%+v", described)
		}
		create := kmsg.NewPtrCreateACLsRequest()
		create.Version, create.Creations = version, []kmsg.CreateACLsRequestCreation{kmsg.NewCreateACLsRequestCreation()}
		want(t, "CreateAcls", p.call(create).(*kmsg.CreateACLsResponse).Results[0].ErrorCode, kafka.SecurityDisabled)
		remove := kmsg.NewPtrDeleteACLsRequest()
		remove.Version, remove.Filters = version, []kmsg.DeleteACLsRequestFilter{kmsg.NewDeleteACLsRequestFilter()}
		want(t, "DeleteAcls", p.call(remove).(*kmsg.DeleteACLsResponse).Results[0].ErrorCode, kafka.SecurityDisabled)
	}
}

// creation parses an ACL like "Topic:LITERAL:orders User:alice * READ ALLOW".
func creation(t *testing.T, text string) kmsg.CreateACLsRequestCreation {
	t.Helper()
	f := strings.Fields(text)
	resource := strings.SplitN(f[0], ":", 3)
	c := kmsg.CreateACLsRequestCreation{ResourceName: resource[2], Principal: f[1], Host: f[2]}
	for _, err := range []error{c.ResourceType.UnmarshalText([]byte(resource[0])), c.ResourcePatternType.UnmarshalText([]byte(resource[1])),
		c.Operation.UnmarshalText([]byte(f[3])), c.PermissionType.UnmarshalText([]byte(f[4]))} {
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	return c
}

func createACLs(t *testing.T, p *peer, acls ...string) string {
	t.Helper()
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version = 3
	for _, text := range acls {
		req.Creations = append(req.Creations, creation(t, text))
	}
	var codes []string
	for _, r := range p.call(req).(*kmsg.CreateACLsResponse).Results {
		codes = append(codes, kafka.ErrorCode(r.ErrorCode).Error())
	}
	return strings.Join(codes, " ")
}

func TestACLs(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 2, authorized...)
	controller, other := connect(t, cluster.Brokers[0]), connect(t, cluster.Brokers[1])
	const read, write, prefix, every = "TOPIC:LITERAL:orders User:alice * READ ALLOW", "TOPIC:LITERAL:orders User:bob 10.0.0.0/8 WRITE DENY",
		"TOPIC:PREFIXED:ord User:alice * ALL ALLOW", "TOPIC:LITERAL:* User:* * DESCRIBE ALLOW"
	if got := createACLs(t, other, read, write, read, prefix, every, "GROUP:LITERAL:g User:alice * READ ALLOW",
		"TOPIC:LITERAL:orders alice * READ ALLOW", "TOPIC:LITERAL:orders User:alice 10.0.0.0/33 READ ALLOW", "CLUSTER:LITERAL:my-cluster User:alice * ALTER ALLOW",
		"TOPIC:MATCH:orders User:alice * READ ALLOW", "TOPIC:LITERAL:"+strings.Repeat("x", 2100)+" User:alice * READ ALLOW"); got !=
		"NONE NONE NONE NONE NONE NONE INVALID_REQUEST INVALID_REQUEST INVALID_REQUEST INVALID_REQUEST INVALID_REQUEST" {
		t.Errorf("create: %s", got)
	}
	describe := func(p *peer, pattern kmsg.ACLResourcePatternType, name *string) (found []string) {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.Version = 3
		req.ResourceType, req.ResourceName, req.ResourcePatternType = kmsg.ACLResourceTypeTopic, name, pattern
		req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		resp := p.call(req).(*kmsg.DescribeACLsResponse)
		want(t, "DescribeAcls", resp.ErrorCode, kafka.None)
		for _, r := range resp.Resources {
			for _, a := range r.ACLs {
				found = append(found, fmt.Sprintf("%v:%v:%s %s %s %v %v", r.ResourceType, r.ResourcePatternType, r.ResourceName, a.Principal, a.Host, a.Operation, a.PermissionType))
			}
		}
		return found
	}
	same := func(what string, got []string, want ...string) {
		t.Helper()
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %q\nwant %q", what, got, want)
		}
	}
	for _, p := range []*peer{controller, other} {
		same("all topics", describe(p, kmsg.ACLResourcePatternTypeAny, nil), read, write, prefix, every)
		same("this name", describe(p, kmsg.ACLResourcePatternTypeAny, kmsg.StringPtr("orders")), read, write)
		same("covers the topic", describe(p, kmsg.ACLResourcePatternTypeMatch, kmsg.StringPtr("order")), prefix, every)
		same("no such ACL", describe(p, kmsg.ACLResourcePatternTypePrefixed, kmsg.StringPtr("orders")))
	}
	remove := kmsg.NewPtrDeleteACLsRequest()
	remove.Version = 3
	remove.Filters = []kmsg.DeleteACLsRequestFilter{
		{ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, ResourceName: kmsg.StringPtr("orders"), Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny},
		{ResourceType: 1, ResourcePatternType: 1, Principal: kmsg.StringPtr("User:alice"), Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAny},
		{ResourceType: 99, ResourcePatternType: 1, Operation: 1, PermissionType: 1},
	}
	var matches []string
	for _, r := range other.call(remove).(*kmsg.DeleteACLsResponse).Results {
		matches = append(matches, fmt.Sprintf("%v %d", kafka.ErrorCode(r.ErrorCode), len(r.MatchingACLs)))
	}
	if got := strings.Join(matches, ", "); got != "NONE 2, NONE 2, INVALID_REQUEST 0" {
		t.Errorf("delete: %s", got)
	}
	cluster.Brokers[1].Restart()
	same("after a restart", describe(connect(t, cluster.Brokers[1]), kmsg.ACLResourcePatternTypeAny, nil), prefix, every)
}
