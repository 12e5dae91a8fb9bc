package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

func (c *cluster) createGroupToken(groups auth.Groups, end time.Time) (token *metadata.DelegationToken, code kafka.ErrorCode) {
	c.CreateToken(metadata.DelegationToken{Owner: user("ann"), Requester: user("ann"), Groups: groups, MaxEnd: end.UnixMilli()}, 0,
		func(t *metadata.DelegationToken, e kafka.ErrorCode) { token, code = t, e })
	c.settle()
	return token, code
}

func TestRulesForGroupsNeedNewBrokers(t *testing.T) {
	c, _ := tokenCluster(t)
	old := append(c.broker(1).Features, metadata.FeatureRange{Name: metadata.ACLFeature}, metadata.FeatureRange{Name: metadata.RoleFeature},
		metadata.FeatureRange{Name: metadata.DelegationTokens})
	current := append(old[:len(old):len(old)], metadata.FeatureRange{Name: metadata.GroupsFeature},
		metadata.FeatureRange{Name: metadata.GroupClaimFeature})
	c.options.Features = current
	start := func(features []metadata.FeatureRange) error {
		c.starts[1]++
		b := c.broker(1)
		b.Features = features
		_, err := c.register(b)
		return err
	}
	createACL := func(permission kmsg.ACLPermissionType) (code kafka.ErrorCode) {
		c.CreateACLs(&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeTopic,
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: "t", Principal: "Group:g", Host: "*",
			Operation: kmsg.ACLOperationRead, PermissionType: permission}}},
			func(resp *kmsg.CreateACLsResponse) { code = kafka.ErrorCode(resp.Results[0].ErrorCode) })
		c.settle()
		return code
	}
	changes := func() [2]kafka.ErrorCode {
		_, token := c.createGroupToken(auth.UnknownGroups, c.options.Runtime.Now().Add(time.Minute))
		return [2]kafka.ErrorCode{createACL(kmsg.ACLPermissionTypeDeny), token}
	}

	if err := start(old); err != nil {
		t.Fatal(err)
	}
	if code := createACL(kmsg.ACLPermissionTypeAllow); code != kafka.None {
		t.Errorf("a grant with an old broker: %v", code)
	}
	if got := changes(); got != [2]kafka.ErrorCode{kafka.UnsupportedVersion, kafka.UnsupportedVersion} {
		t.Errorf("a denial and a token with an old broker: %v", got)
	}
	if err := start(old); err != nil {
		t.Errorf("restart while no node reads groups: %v", err)
	}
	if err := start(current); err != nil {
		t.Fatal(err)
	}
	if got := changes(); got != [2]kafka.ErrorCode{} {
		t.Errorf("after the upgrade: %v", got)
	}
	if err := start(old); err == nil || !strings.Contains(err.Error(), "permissions for groups") {
		t.Errorf("downgrade: %v", err)
	}
}

func TestDelegationTokenEndsWithItsGroups(t *testing.T) {
	c, _ := tokenCluster(t)
	c.options.Features = append(c.options.Features, metadata.FeatureRange{Name: metadata.GroupsFeature})
	groups, _ := auth.NewGroups("staff")
	end := c.options.Runtime.Now().Add(time.Minute)
	token, code := c.createGroupToken(groups, end)
	if code != kafka.None {
		t.Fatal(code)
	}
	c.ExpireToken(token.ID, user("ann"), time.Hour, func(int64, kafka.ErrorCode) {})
	c.settle()
	if stored := c.image().Token(token.ID); stored.Groups != groups || stored.End != end.UnixMilli() {
		t.Errorf("after a renewal: %+v", stored)
	}
	for _, end := range []time.Time{{}, c.options.Runtime.Now()} {
		if _, code := c.createGroupToken(groups, end); code != kafka.DelegationTokenRequestNotAllowed {
			t.Errorf("groups that end at %v: %v", end, code)
		}
	}
}
