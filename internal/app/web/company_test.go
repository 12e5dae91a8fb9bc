package web_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http/cookiejar"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

type claims = map[string]any

func member(groups ...string) claims { return claims{"groups": append([]string{}, groups...)} }

type tokenIssuer interface {
	SetClaims(claims)
	Token(t *testing.T, audience string, lifetime time.Duration) string
}

// company is a secure cluster of two nodes that trusts two issuers, each of which has a user alice. These are its rules:
//
//	orders    Group:staff may use it, and so may the role clerks, whose member is Group:sales
//	payroll   User:alice may use it, but Group:contractors may not
//	plans     User:alice may use it, but the role outsiders may not, whose member is Group:guests
//	new-*     User:alice and Group:staff may create it, but Group:contractors may not
type company struct {
	t            *testing.T
	own, partner tokenIssuer
	first        *daemon.Daemon
	second       *daemon.Daemon // it does not have the active controller
	root         *admin.Client
}

// startCompany starts the nodes with their groups claims.
func startCompany(t *testing.T, firstClaim, secondClaim string) *company {
	own, partner, secret := oauthtest.StartProvider(t), oauthtest.StartProvider(t), filepath.Join(t.TempDir(), "secret")
	apptest.WriteFile(t, secret, "hush")
	settings := own.Settings()
	delete(settings, "listeners")
	maps.Copy(settings, config.Static{
		"console.oidc.client.id": "console", "console.oidc.client.secret.file": secret, "group.initial.rebalance.delay.ms": "0",
		"sasl.oauthbearer.clock.skew.seconds": "0", "offsets.topic.num.partitions": "1",
		config.IssuerKey("partner", "sasl.oauthbearer.expected.issuer"):   partner.URL,
		config.IssuerKey("partner", "sasl.oauthbearer.expected.audience"): "kafka",
	})
	start := func(join, claim string) *daemon.Daemon {
		c := apptest.Secure(t, join)
		maps.Copy(c.Static, settings)
		const key = "sasl.oauthbearer.groups.claim.name"
		c.Static[key], c.Static[config.IssuerKey("partner", key)] = claim, claim
		return apptest.StartConnectors(t, c, t.TempDir())
	}
	c := &company{t: t, own: own, partner: partner, first: start("", firstClaim)}
	invitation, err := host.Invite(c.first.Keys.Secrets.Dir, []string{c.first.Addresses()[0].String()})
	c.must(err)
	c.second = start(invitation, secondClaim)
	apptest.CreateTopics(t, c.first, apptest.AsAdmin(t, c.first), 1, 1, "orders", "payroll", "plans")
	c.root = admin.New(c.connect(nil), time.Minute)
	c.addRules()
	return c
}

func (c *company) addRules() {
	ctx, access := c.t.Context(), c.root.Access
	use := func(topics ...string) admin.Grant {
		return admin.Grant{Produce: topics, Consume: topics}
	}
	c.must(access.SetRole(ctx, "clerks", true, []string{"Group:sales"}, nil))
	c.must(access.SetRole(ctx, "outsiders", true, []string{"Group:guests"}, nil))
	c.must(access.SetRole(ctx, auth.MonitorRole, true, []string{"Group:operators"}, nil))
	create := admin.Grant{Others: []admin.Right{{Operation: auth.Create, Resource: auth.Topic, Name: "new-*"}}}
	for _, rule := range []struct {
		principal  string
		permission auth.Permission
		grant      admin.Grant
	}{
		{"Group:staff", auth.Allow, use("orders")}, {"Role:clerks", auth.Allow, use("orders")},
		{"User:alice", auth.Allow, use("payroll", "plans")}, {"User:*", auth.Allow, admin.Grant{Groups: []string{"*"}}},
		{"Group:contractors", auth.Deny, use("payroll")}, {"Role:outsiders", auth.Deny, use("plans")},
		{"User:alice", auth.Allow, create}, {"Group:staff", auth.Allow, create}, {"Group:contractors", auth.Deny, create},
	} {
		_, err := access.GrantACLs(ctx, rule.principal, rule.grant, rule.permission)
		c.must(err)
	}
	c.must(access.CreateACLs(ctx, []auth.ACL{{Type: auth.Topic, Pattern: auth.Literal, Name: "*", Principal: "Group:*", Host: "*",
		Operation: auth.AllOperations, Permission: auth.Allow}}))
	c.catchUp()
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *company) catchUp() {
	apptest.CatchUp(c.t, apptest.AsAdmin(c.t, c.first), c.first.Addresses()[0].String(), c.second.Addresses()[0].String())
}

// connect returns a client whose seed is the second node. Without a login, it is the admin's.
func (c *company) connect(login sasl.Mechanism) *kgo.Client {
	connection := apptest.AdminLogin(c.t, c.first)
	connection.Bootstrap = []string{c.second.Addresses()[0].String()}
	if login != nil {
		connection.SASL = nil
	}
	options, err := connection.Options()
	c.must(err)
	if login != nil {
		options = append(options, kgo.SASL(login), kgo.RequestRetries(1), kgo.RecordRetries(1), kgo.DisableIdempotentWrite())
	}
	client, err := kgo.NewClient(append(options, kgo.MetadataMinAge(10*time.Millisecond))...)
	c.must(err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *company) token(from tokenIssuer, with claims) string {
	from.SetClaims(with)
	return from.Token(c.t, "kafka", time.Hour)
}

func (c *company) kafka(from tokenIssuer, with claims) *kgo.Client {
	return c.connect(oauth.Auth{Token: c.token(from, with)}.AsMechanism())
}

func (c *company) browser(d *daemon.Daemon) *apptest.Browser {
	return &apptest.Browser{T: c.t, Daemon: d, Client: apptest.WebClient(c.t, d)}
}

func (c *company) bearer(d *daemon.Daemon, from tokenIssuer, with claims) *apptest.Browser {
	return c.browser(d).With("Authorization", "Bearer "+c.token(from, with))
}

// signOn logs in to the first node's console through the provider, and returns a browser for the second node. It keeps
// sending the cookies after they have expired.
func (c *company) signOn(with claims) *apptest.Browser {
	c.own.SetClaims(with)
	b := c.browser(c.first)
	b.Client.Jar, _ = cookiejar.New(nil)
	page := b.Open("GET /login/start", "").Request.URL
	var cookies []string
	for _, cookie := range b.Client.Jar.Cookies(page) {
		if len(cookie.String()) > 4096 {
			c.t.Errorf("a browser would drop the cookie %s, which has %d bytes", cookie.Name, len(cookie.String()))
		}
		cookies = append(cookies, cookie.String())
	}
	return c.browser(c.second).With("Cookie", strings.Join(cookies, "; "))
}

// delegate creates a delegation token on the second node, and returns a client that logs in with it.
func (c *company) delegate(creator *kgo.Client, request kadm.CreateDelegationToken) (*kgo.Client, kadm.DelegationToken, error) {
	token, err := kadm.NewClient(creator).CreateDelegationToken(c.t.Context(), request)
	c.catchUp()
	login := scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	return c.connect(login.AsSha512Mechanism()), token, err
}

// A door tries to write to a topic, and says how that went.
type door func(topic string) outcome

type outcome string

const (
	written   outcome = "written"
	denied    outcome = "denied"
	loggedOut outcome = "logged out"
)

func (c *company) kafkaDoor(client *kgo.Client) door {
	return func(topic string) outcome {
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
		defer cancel()
		_, err := kadm.NewClient(client).Metadata(ctx)   // a producer would retry a failed login for long
		for errors.Is(err, io.EOF) && ctx.Err() == nil { // the node has closed a connection whose login has expired
			_, err = kadm.NewClient(client).Metadata(ctx)
		}
		if err == nil {
			err = client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
		}
		switch {
		case err == nil:
			return written
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			return denied
		case errors.Is(err, kerr.SaslAuthenticationFailed), strings.Contains(err.Error(), "unexpected data in oauth response"):
			return loggedOut
		}
		return outcome(err.Error())
	}
}

func httpDoor(b *apptest.Browser, route, body string) door {
	return func(topic string) outcome {
		answer := b.Text(fmt.Sprintf(route, topic), body)
		if known, ok := map[string]outcome{"200": written, "403": denied, "401": loggedOut}[answer[:3]]; ok {
			return known
		}
		return outcome(answer)
	}
}

// doors logs in on each way into the cluster.
func (c *company) doors(from tokenIssuer, with claims) map[string]door {
	const consoleRoute, consoleBody = "POST /v1/topics/%s/records", `{"value":{"text":"v"}}`
	all := map[string]door{
		"Kafka":       c.kafkaDoor(c.kafka(from, with)),
		"gateway":     httpDoor(c.bearer(c.second, from, with), "POST /rest/v1/topics/%s/records", "v"),
		"console API": httpDoor(c.bearer(c.second, from, with), consoleRoute, consoleBody),
	}
	if from == c.own { // the console signs on only through the default issuer
		all["console session"] = httpDoor(c.signOn(with), consoleRoute, consoleBody)
	}
	return all
}

// beforeExpiry calls open with the claims of a token that expires soon, and returns once that has expired. If open did not
// finish in time, it tries again with a longer lifetime. Otherwise, it reports open's error.
func (c *company) beforeExpiry(with claims, open func(claims) error) {
	c.t.Helper()
	for lifetime := 3 * time.Second; ; lifetime *= 2 {
		end := time.Now().Add(lifetime).Truncate(time.Second)
		with["exp"] = end.Unix()
		if err := open(with); time.Now().Before(end) {
			c.must(err)
			time.Sleep(time.Until(end) + time.Millisecond)
			return
		}
	}
}
