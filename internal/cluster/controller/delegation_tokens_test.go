package controller

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

func user(name string) auth.Principal { return auth.Principal{Type: "User", Name: name} }

// tokenCluster returns a cluster with delegation tokens enabled, and a function that creates a token.
func tokenCluster(t *testing.T) (c *cluster, create func(owner string, renewers ...auth.Principal) (*metadata.DelegationToken, kafka.ErrorCode)) {
	c = newCluster(t, 0)
	c.options.Tokens = TokenOptions{MaxLifetime: 7 * time.Hour, Lifetime: time.Hour}
	return c, func(owner string, renewers ...auth.Principal) (token *metadata.DelegationToken, code kafka.ErrorCode) {
		c.CreateToken(metadata.DelegationToken{Owner: user(owner), Requester: user("scheduler"), Renewers: renewers}, 0, func(t *metadata.DelegationToken, e kafka.ErrorCode) { token, code = t, e })
		c.settle()
		return token, code
	}
}

func TestDelegationTokens(t *testing.T) {
	c, create := tokenCluster(t)
	token, code := create("alice", user("bob"))
	if code != kafka.None || token.End-token.Issued != time.Hour.Milliseconds() || token.MaxEnd-token.Issued != 7*time.Hour.Milliseconds() {
		t.Fatalf("%+v, %v", token, code)
	}
	if _, code := create("alice", auth.Principal{Type: "Group", Name: "g"}); code != kafka.InvalidPrincipalType {
		t.Errorf("a group as renewer: %v", code)
	}
	if _, code := create(string(make([]byte, maxTokenText))); code != kafka.InvalidRequest {
		t.Errorf("a long name: %v", code)
	}
	change := func(f func(string, auth.Principal, time.Duration, func(int64, kafka.ErrorCode)), id, by string, period time.Duration) (left time.Duration, code kafka.ErrorCode) {
		f(id, user(by), period, func(end int64, e kafka.ErrorCode) {
			left, code = time.Duration(end-c.options.Runtime.Now().UnixMilli())*time.Millisecond, e
		})
		c.settle()
		return left, code
	}
	for _, test := range []struct {
		what, id, by string
		renew        bool
		period, left time.Duration
		want         kafka.ErrorCode
	}{
		{"renewer", token.ID, "bob", true, 0, time.Hour, kafka.None},
		{"requester, too long", token.ID, "scheduler", true, 2 * time.Hour, time.Hour, kafka.None},
		{"other user", token.ID, "carol", true, 0, 0, kafka.DelegationTokenOwnerMismatch},
		{"unknown", "unknown", "alice", true, 0, 0, kafka.DelegationTokenNotFound},
		{"latest expiry", token.ID, "alice", false, 100 * time.Hour, 7 * time.Hour, kafka.None},
		{"earlier expiry", token.ID, "alice", false, time.Minute, time.Minute, kafka.None},
		{"remove", token.ID, "alice", false, -1, 0, kafka.None},
		{"removed", token.ID, "alice", false, -1, 0, kafka.DelegationTokenNotFound},
	} {
		f := c.ExpireToken
		if test.renew {
			f = c.RenewToken
		}
		if left, code := change(f, test.id, test.by, test.period); code != test.want || code == kafka.None && (left-test.left).Abs() > time.Minute/2 {
			t.Errorf("%s: %v left, %v", test.what, left, code)
		}
	}
}

func TestDeletingUserRemovesTokens(t *testing.T) {
	c, create := tokenCluster(t)
	for _, name := range []string{"alice", "bob", "certificate"} {
		if _, code := create(name); code != kafka.None {
			t.Fatal(code)
		}
	}
	if _, code := create("carol", user("alice")); code != kafka.None { // alice knows the password of this token, too
		t.Fatal(code)
	}
	alter := func(remove []int8, set ...int8) {
		t.Helper()
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		for _, m := range remove {
			req.Deletions = append(req.Deletions, kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: "alice", Mechanism: m})
		}
		for _, m := range set {
			req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: "alice", Mechanism: m, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 32*int(m))})
		}
		c.AlterUserScramCredentials(req, func(resp *kmsg.AlterUserSCRAMCredentialsResponse) {
			for _, r := range resp.Results {
				if r.ErrorCode != 0 {
					t.Errorf("%v", kafka.ErrorCode(r.ErrorCode))
				}
			}
		})
		c.settle()
	}
	for _, step := range []struct {
		remove, set []int8
		left        int
	}{{nil, []int8{1, 2}, 4}, {[]int8{1}, nil, 4}, {[]int8{2}, []int8{1}, 4}, {[]int8{1}, nil, 2}} {
		alter(step.remove, step.set...)
		if got := c.image().TokenCount(); got != step.left {
			t.Errorf("after removing %v and setting %v: %d tokens, want %d", step.remove, step.set, got, step.left)
		}
	}
}

func TestOneUserCannotUseUpTokens(t *testing.T) {
	c, create := tokenCluster(t)
	for n := range maxTokensPerUser {
		if _, code := create("alice"); code != kafka.None {
			t.Fatalf("token %d: %v", n, code)
		}
	}
	if _, code := create("alice"); code != kafka.PolicyViolation {
		t.Errorf("one too many: %v", code)
	}
	code := kafka.UnknownServerError
	c.CreateToken(metadata.DelegationToken{Owner: user("bob"), Requester: user("bob")}, 0, func(_ *metadata.DelegationToken, e kafka.ErrorCode) { code = e })
	if c.settle(); code != kafka.None {
		t.Errorf("another user: %v", code)
	}
}
