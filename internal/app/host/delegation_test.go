package host_test

import (
	"encoding/base64"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestDelegationTokens(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "delegation.token.secret.key": "secret",
		"connection.failed.authentication.delay.ms": "1", "delegation.token.expiry.check.interval.ms": "10"})
	connect := func(listener int, m sasl.Mechanism) *kgo.Client {
		t.Helper()
		options := []kgo.Opt{kgo.SeedBrokers(d.Addresses()[listener].String())}
		if m != nil {
			options = append(options, kgo.SASL(m))
		}
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	alice, anonymous := connect(1, logins("alice", "secret")["SCRAM-SHA-512"]), connect(0, nil)
	create := func(client *kgo.Client, lifetime int64) *kmsg.CreateDelegationTokenResponse {
		t.Helper()
		req := kmsg.NewPtrCreateDelegationTokenRequest()
		req.MaxLifetimeMillis = lifetime
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	token := create(alice, -1)
	if token.ErrorCode != 0 || token.PrincipalName != "alice" || token.MaxTimestamp-token.IssueTimestamp != 7*24*time.Hour.Milliseconds() {
		t.Fatalf("%+v", token)
	}
	login := func(token *kmsg.CreateDelegationTokenResponse) scram.Auth {
		return scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}
	}
	for _, m := range []sasl.Mechanism{login(token).AsSha256Mechanism(), login(token).AsSha512Mechanism()} {
		worker := connect(1, m)
		if err := worker.Ping(t.Context()); err != nil {
			t.Fatal(err)
		}
		if code := kafka.ErrorCode(create(worker, -1).ErrorCode); code != kafka.DelegationTokenRequestNotAllowed {
			t.Errorf("creating a token after logging in with a token: %v", code)
		}
	}
	if code := kafka.ErrorCode(create(anonymous, -1).ErrorCode); code != kafka.DelegationTokenRequestNotAllowed {
		t.Errorf("without a login: %v", code)
	}
	wrong := login(token)
	wrong.Pass = "secret"
	unmarked := login(token)
	unmarked.IsToken = false
	for name, a := range map[string]scram.Auth{"wrong password": wrong, "unmarked token": unmarked, "password as token": {User: "alice", Pass: "secret", IsToken: true}} {
		if connect(1, a.AsSha256Mechanism()).Ping(t.Context()) == nil {
			t.Errorf("%s: the node accepted the login", name)
		}
	}
	describe := func() int {
		t.Helper()
		req := kmsg.NewPtrDescribeDelegationTokenRequest()
		resp, err := req.RequestWith(t.Context(), alice)
		if err != nil || resp.ErrorCode != 0 {
			t.Fatal(resp, err)
		}
		return len(resp.TokenDetails)
	}
	if got := describe(); got != 1 {
		t.Errorf("got %d tokens, want 1", got)
	}
	worker := dialRaw(t, d.Addresses()[1].String())
	if code, lifetime := worker.logIn(login(token).AsSha512Mechanism()); code != kafka.None || lifetime <= 0 || lifetime > 24*time.Hour.Milliseconds() {
		t.Fatalf("%v, %d ms", code, lifetime)
	}
	guesser := dialRaw(t, d.Addresses()[1].String())
	if code, _ := guesser.logIn(login(token).AsSha512Mechanism()); code != kafka.None {
		t.Fatal(code)
	}
	if code, _ := guesser.logIn(logins("alice", "secret")["SCRAM-SHA-512"]); code != kafka.SaslAuthenticationFailed {
		t.Errorf("a client with a token can guess the owner's password: %v", code)
	}
	expire := kmsg.NewPtrExpireDelegationTokenRequest()
	expire.HMAC, expire.ExpiryPeriodMillis = token.HMAC, -1
	if resp, err := expire.RequestWith(t.Context(), alice); err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	worker.awaitClose()
	if connect(1, login(token).AsSha256Mechanism()).Ping(t.Context()) == nil {
		t.Error("the node accepted a removed token")
	}
	// The cluster removes expired tokens.
	create(alice, 1)
	for d.Node.API.Image().TokenCount() > 0 {
		time.Sleep(time.Millisecond)
	}
}

// Without delegation.token.secret.key, a node cannot create tokens, so it must not advertise the token APIs.
func TestDelegationTokensNeedSecret(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0"})
	resp, err := dialRaw(t, d.Addresses()[0].String()).call(kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		t.Fatal(err)
	}
	for _, api := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		if api.ApiKey == kmsg.CreateDelegationToken.Int16() {
			t.Error("the node advertises delegation tokens")
		}
	}
}

// TestOtherUsersCannotExpireTokens checks that, as in Kafka, no ACL allows a user to expire other users' tokens.
func TestOtherUsersCannotExpireTokens(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "delegation.token.secret.key": "secret",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"})
	admin, alice, bob := dialRaw(t, d.Addresses()[0].String()), dialRaw(t, d.Addresses()[1].String()), dialRaw(t, d.Addresses()[1].String())
	for name, c := range map[string]*rawClient{"alice": alice, "bob": bob} {
		if code, _ := c.logIn(logins(name, "secret")["SCRAM-SHA-512"]); code != kafka.None {
			t.Fatal(code)
		}
	}
	create := kmsg.NewPtrCreateDelegationTokenRequest()
	create.Version = 1
	resp, err := alice.call(create)
	if err != nil {
		t.Fatal(err)
	}
	expire := func(client *rawClient) kafka.ErrorCode {
		t.Helper()
		req := kmsg.NewPtrExpireDelegationTokenRequest()
		req.Version, req.ExpiryPeriodMillis = 1, -1
		req.HMAC = resp.(*kmsg.CreateDelegationTokenResponse).HMAC
		resp, err := client.call(req)
		if err != nil {
			t.Fatal(err)
		}
		return kafka.ErrorCode(resp.(*kmsg.ExpireDelegationTokenResponse).ErrorCode)
	}
	allow := kmsg.NewPtrCreateACLsRequest()
	allow.Version = 1
	allow.Creations = []kmsg.CreateACLsRequestCreation{{ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: "kafka-cluster", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:bob", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow}}
	if resp, err := admin.call(allow); err != nil || resp.(*kmsg.CreateACLsResponse).Results[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	if code := expire(bob); code != kafka.DelegationTokenOwnerMismatch {
		t.Errorf("another user: %v", code)
	}
	if code := expire(alice); code != kafka.None {
		t.Errorf("the owner: %v", code)
	}
}
