package web_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// rights is what happens to a write to orders, payroll and plans.
type rights [3]outcome

func (c *company) check(what string, open door, want rights) {
	c.t.Helper()
	if got := (rights{open("orders"), open("payroll"), open("plans")}); got != want {
		c.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// manyGroups returns the most groups that Entra ID sends. They need several cookies.
func manyGroups(last string) claims {
	groups := []string{last}
	for len(groups) < 200 {
		groups = append(groups, "a"+rand.Text()+rand.Text()[:9])
	}
	return member(groups...)
}

func TestGroupsGiveTheSameRightsOnEachWayIn(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "groups", "groups")
	for _, test := range []struct {
		name   string
		from   tokenIssuer
		claims claims
		want   rights
	}{
		{"a grant", c.own, member("staff"), rights{written, written, written}},
		{"no groups, after a token with groups", c.own, member(), rights{denied, written, written}},
		{"a role", c.own, member("sales"), rights{written, written, written}},
		{"denials", c.own, member("staff", "contractors", "guests"), rights{written, denied, denied}},
		{"the last of many", c.own, manyGroups("contractors"), rights{denied, denied, written}},
		{"a missing claim", c.own, claims{"roles": []string{"staff"}}, rights{denied, denied, denied}},
		{"groups named like roles", c.own, member("admin", "Role:admin", "clerks", "outsiders", "*"), rights{denied, written, written}},
		{"a user named like a group", c.own, claims{"sub": "Group:staff", "groups": []string{}}, rights{denied, denied, denied}},
		{"the same subject and groups from another issuer", c.partner, member("staff", "sales"), rights{denied, denied, denied}},
		{"an omitted claim", c.own, claims{"_claim_names": claims{"groups": "src1"}}, rights{loggedOut, loggedOut, loggedOut}},
		{"a claim of another type", c.own, claims{"groups": 7}, rights{loggedOut, loggedOut, loggedOut}},
	} {
		for way, open := range c.doors(test.from, test.claims) {
			c.check(test.name+", "+way, open, test.want)
		}
	}

	_, err := c.root.Access.GrantACLs(t.Context(), "Group:issuer:partner:staff", admin.Grant{Produce: []string{"plans"}}, auth.Allow)
	c.must(err)
	c.catchUp()
	for way, open := range c.doors(c.partner, member("staff")) {
		c.check("a group of another issuer, "+way, open, rights{denied, denied, written})
	}
	for way, open := range c.doors(c.own, claims{"sub": "eve", "groups": []string{"issuer:partner:staff"}}) {
		c.check("a group named like one of another issuer, "+way, open, rights{loggedOut, loggedOut, loggedOut})
	}
}

func TestGroupsDoNotCountWithoutAClaim(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "", "")
	for way, open := range c.doors(c.own, member("staff", "sales", "contractors", "guests")) {
		c.check(way, open, rights{denied, written, written})
	}
	c.signOn(member("staff")).Want("GET /v1/session", "", `"groups_state":"none"`, `"groups":[]`)
}

// This is the state while the nodes restart with the claim, one after the other.
func TestASessionIsOnlyValidWhereItsGroupsWouldBeTheSame(t *testing.T) {
	t.Parallel()
	for _, claim := range [][2]string{{"", "groups"}, {"groups", ""}} {
		c := startCompany(t, claim[0], claim[1])
		session := c.signOn(member("contractors"))
		session.Want("GET /v1/session", "", "401")
		c.browser(c.first).With(session.Header...).Want("GET /v1/session", "", "200")
	}
}

func TestGroupsApplyToAllHTTPAPIs(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "groups", "groups")
	alter := admin.Grant{Others: []admin.Right{{Operation: auth.Alter, Resource: auth.Topic, Name: "*"}}}
	for principal, permission := range map[string]auth.Permission{"Group:staff": auth.Allow, "Group:contractors": auth.Deny} {
		_, err := c.root.Access.GrantACLs(t.Context(), principal, alter, permission)
		c.must(err)
	}
	c.catchUp()
	const schema = `{"schema":"\"string\""}`
	staff, operator := c.bearer(c.second, c.own, member("staff", "chess")), c.bearer(c.second, c.own, member("operators"))
	contractor := c.bearer(c.second, c.own, member("staff", "contractors"))
	staff.Want("POST /registry/subjects/orders-value/versions", schema, "200")
	operator.Want("POST /registry/subjects/orders-value/versions", schema, "403")
	contractor.Want("POST /registry/subjects/payroll-value/versions", schema, "403")
	operator.Want("GET /metrics", "", "200")
	staff.Want("GET /metrics", "", "403")
	operator.Want("GET /connect/connectors", "", "200")
	staff.Want("GET /connect/connectors", "", "403")

	contractor.Want("GET /v1/topics/payroll/records", "", "403", "an ACL denies it to Group:contractors")
	operator.Want("GET /metrics", "", `gregor_denied_by_group_total{groups="listed"}`)
	operator.Want("GET /v1/session", "", `"roles":["monitor"]`, `"groups":["operators"]`, `"groups_until":"`)
	operator.Want("GET /v1/users", "", `"name":"Group:staff","principal":"Group:staff"`)
	operator.Want("GET /v1/access/explain?user=alice&right=read=payroll&member_of=contractors", "", `"allowed":false`,
		"an ACL says that Group:contractors may not", "gregor user revoke Group:contractors")
	operator.Want("GET /v1/access/explain?user=bob&right=read=orders", "", "leaves out the ACLs for groups: contractors, operators")

	for _, entry := range []string{
		`"subject":"Subject/orders-value","data":{"principal":"User:alice","groups":["staff"],`,
		`"granted":false,"reason":"an ACL denies it to Group:contractors"`,
	} {
		eventually(t, "the audit log has "+entry, func() bool {
			log, _ := c.second.Audit.Tail(1 << 20)
			return strings.Contains(string(log), entry)
		})
	}
}

func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func TestASessionCannotDropOrSwapItsGroups(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "groups", "groups")
	contractor, staff := c.signOn(manyGroups("contractors")), c.signOn(member("staff"))
	contractor.Want("GET /v1/session", "", "200", `"contractors"`)
	groups, second := regexp.MustCompile(`[^ ]+-groups\d=[^;]*;?`), regexp.MustCompile(`[^ ]+-groups1=[^;]*;?`)
	own := contractor.Header[1]
	for what, cookies := range map[string]string{
		"no groups":            groups.ReplaceAllString(own, ""),
		"a part of the groups": second.ReplaceAllString(own, ""),
		"other groups":         groups.FindString(staff.Header[1]) + "; " + groups.ReplaceAllString(own, ""),
	} {
		if got := c.browser(c.second).With("Cookie", cookies).Text("GET /v1/session", ""); !strings.HasPrefix(got, "401") {
			t.Errorf("a session with %s: %.200s", what, got)
		}
	}
	if deleted := contractor.Open("DELETE /v1/session", "").Cookies(); len(deleted) != strings.Count(own, "=") {
		t.Errorf("logging out deleted only %v", deleted)
	}
}

// createOnSecond asks the second node to create a topic, which it forwards to the controller.
func (c *company) createOnSecond(client *kgo.Client, topic string) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
	response, err := request.RequestWith(c.t.Context(), client.SeedBrokers()[0])
	c.must(err)
	if c.second.Node.Controller.Active() {
		c.t.Fatal("the second node has the active controller, so it forwards nothing")
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

func TestGroupsSurviveForwarding(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "groups", "groups")
	for topic, test := range map[string]struct {
		claims claims
		want   error
	}{
		"new-alice":      {member(), nil},
		"new-staff":      {claims{"sub": "bob", "groups": []string{"staff"}}, nil},
		"new-contractor": {member("contractors"), kerr.TopicAuthorizationFailed},
		"new-unknown":    {claims{}, kerr.TopicAuthorizationFailed},
	} {
		if err := c.createOnSecond(c.kafka(c.own, test.claims), topic); !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", topic, err, test.want)
		}
	}

	// One node hosts a group's HTTP consumers, and the other forwards the requests for them.
	c.check("fill the topics", c.kafkaDoor(c.kafka(c.own, member("staff"))), rights{written, written, written})
	for i, d := range []*daemon.Daemon{c.first, c.second} {
		contractor := c.bearer(d, c.own, member("staff", "contractors"))
		allowed, forbidden := assign(contractor, fmt.Sprint("a", i), "orders"), assign(contractor, fmt.Sprint("b", i), "payroll")
		eventually(t, "the consumer reads orders", func() bool { return strings.Contains(contractor.Text(allowed, ""), `"topic":"orders"`) })
		eventually(t, "the consumer is denied payroll", func() bool { return strings.HasPrefix(contractor.Text(forbidden, ""), "403") })
		c.bearer(d, c.own, member("staff", "contractors")).Want(allowed, "", "200")
		c.bearer(d, c.own, member("contractors")).Want(allowed, "", "404", "your groups have changed")
	}
}

// assign creates an HTTP consumer for a topic, and returns the request that reads its records.
func assign(b *apptest.Browser, name, topic string) string {
	b.Text("POST /rest/consumers/g", `{"name":"`+name+`","auto.offset.reset":"earliest","auto.commit.enable":false}`)
	b.Text("POST /rest/consumers/g/instances/"+name+"/assignments", `{"partitions":[{"topic":"`+topic+`","partition":0}]}`)
	return "GET /rest/consumers/g/instances/" + name + "/records?timeout=50"
}

func TestDelegationTokensKeepDenials(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "groups", "groups")
	forAlice := kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "alice"}}
	for name, test := range map[string]struct {
		creator *kgo.Client
		request kadm.CreateDelegationToken
		want    rights
	}{
		"a contractor":         {creator: c.kafka(c.own, member("staff", "contractors")), want: rights{written, denied, written}},
		"no groups":            {creator: c.kafka(c.own, member()), want: rights{denied, written, written}},
		"a missing claim":      {creator: c.kafka(c.own, claims{}), want: rights{denied, denied, denied}},
		"the admin, for alice": {c.connect(nil), forAlice, rights{denied, denied, denied}},
	} {
		client, token, err := c.delegate(test.creator, test.request)
		c.must(err)
		c.check(name, c.kafkaDoor(client), test.want)
		if test.request.Owner == nil && token.MaxTimestamp.After(time.Now().Add(time.Hour)) {
			t.Errorf("%s: the token can be renewed until %v", name, token.MaxTimestamp)
		}
		if err := c.createOnSecond(client, "new-"+rand.Text()); (err == nil) != (test.want[1] == written) {
			t.Errorf("%s: create a topic: %v", name, err)
		}
	}
}

func TestGroupsEndWithTheToken(t *testing.T) {
	t.Parallel()
	c := startCompany(t, "groups", "groups")
	staff := c.bearer(c.second, c.own, member("staff"))
	var doors map[string]door
	var consumer string
	var streams []io.Reader
	c.beforeExpiry(member("staff"), func(soon claims) error {
		delegated, _, err := c.delegate(c.kafka(c.own, soon), kadm.CreateDelegationToken{})
		doors = c.doors(c.own, soon)
		doors["delegation token"] = c.kafkaDoor(delegated)
		for way, open := range doors {
			if got := open("orders"); got != written {
				err = errors.Join(err, fmt.Errorf("%s before the expiry: %s", way, got))
			}
		}
		b := c.bearer(c.second, c.own, soon)
		consumer = assign(b, rand.Text(), "orders")
		streams = nil
		for _, response := range []*http.Response{
			b.Open("GET /rest/v1/topics/orders/records", ""), c.signOn(soon).Open("GET /v1/topics/orders/records?order=live", ""),
			b.Open(consumer, ""),
		} {
			if response.StatusCode != http.StatusOK {
				err = errors.Join(err, fmt.Errorf("%s before the expiry: %s", response.Request.URL, response.Status))
			}
			streams = append(streams, response.Body)
		}
		return err
	})
	for way, open := range doors {
		if got := open("orders"); got != loggedOut {
			t.Fatalf("%s after the expiry: %s", way, got)
		}
	}
	staff.Want("POST /rest/v1/topics/orders/records", "too late", "200")
	for _, stream := range streams[:2] {
		if text, _ := io.ReadAll(stream); strings.Contains(string(text), "too late") || !strings.Contains(string(text), "log in again") {
			t.Errorf("a stream had %s", text)
		}
	}
	staff.Want(consumer, "", "404")
}
