package api_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestUserScramCredentials(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 2)
	controller, other := connect(t, cluster.Brokers[0]), connect(t, cluster.Brokers[1])
	set := func(user string, mechanism int8, iterations int32) kmsg.AlterUserSCRAMCredentialsRequestUpsertion {
		return kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: user, Mechanism: mechanism, Iterations: iterations,
			Salt: []byte("salt"), SaltedPassword: bytes.Repeat([]byte("x"), map[int8]int{1: 32, 2: 64}[mechanism])}
	}
	alter := func(p *peer, deletions []kmsg.AlterUserSCRAMCredentialsRequestDeletion, sets ...kmsg.AlterUserSCRAMCredentialsRequestUpsertion) string {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		req.Deletions, req.Upsertions = deletions, sets
		var got []string
		for _, r := range p.call(req).(*kmsg.AlterUserSCRAMCredentialsResponse).Results {
			got = append(got, fmt.Sprintf("%s %v", r.User, kafka.ErrorCode(r.ErrorCode)))
		}
		return strings.Join(got, ", ")
	}
	describe := func(p *peer, users ...string) string {
		req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
		for _, name := range users {
			req.Users = append(req.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
		}
		var got []string
		for _, r := range p.call(req).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results {
			text := fmt.Sprintf("%s %v", r.User, kafka.ErrorCode(r.ErrorCode))
			for _, c := range r.CredentialInfos {
				text += fmt.Sprintf(" %d:%d", c.Mechanism, c.Iterations)
			}
			got = append(got, text)
		}
		return strings.Join(got, ", ")
	}
	remove := func(user string, mechanism int8) []kmsg.AlterUserSCRAMCredentialsRequestDeletion {
		return []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: user, Mechanism: mechanism}}
	}
	for _, c := range []struct{ what, got, want string }{
		{"both mechanisms", alter(other, nil, set("bob", 2, 4096), set("bob", 1, 8192), set("alice", 1, 16384)), "bob NONE, alice NONE"},
		{"all users", describe(other), "alice NONE 1:16384, bob NONE 1:8192 2:4096"},
		{"some users", describe(other, "bob", "eve", "alice", "alice"), "bob NONE 1:8192 2:4096, eve RESOURCE_NOT_FOUND, alice DUPLICATE_RESOURCE"},
		{"invalid", alter(controller, nil, set("", 1, 4096), set("few", 1, 4095), set("many", 1, 16385), set("mechanism", 3, 4096)),
			" UNACCEPTABLE_CREDENTIAL, few UNACCEPTABLE_CREDENTIAL, many UNACCEPTABLE_CREDENTIAL, mechanism UNSUPPORTED_SASL_MECHANISM"},
		{"twice", alter(controller, remove("bob", 2), set("bob", 2, 4096), set("carol", 1, 4096)), "bob DUPLICATE_RESOURCE, carol NONE"},
		{"all or nothing for a user", alter(controller, remove("alice", 2), set("alice", 1, 4096)), "alice RESOURCE_NOT_FOUND"},
		{"delete", alter(controller, remove("bob", 1)), "bob NONE"},
		{"in the end", describe(controller), "alice NONE 1:16384, bob NONE 2:4096, carol NONE 1:4096"},
	} {
		if c.got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.what, c.got, c.want)
		}
	}
	cluster.Brokers[1].Restart()
	if got := describe(connect(t, cluster.Brokers[1]), "alice"); got != "alice NONE 1:16384" {
		t.Errorf("after a restart: %s", got)
	}
}
