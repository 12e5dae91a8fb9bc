package host_test

import (
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// A connection caches what it may do with the topics that it fetches.
func TestAConnectionHasOnlyTheGroupsOfItsCurrentToken(t *testing.T) {
	t.Parallel()
	provider := oauthtest.StartProvider(t)
	settings := provider.Settings()
	maps.Copy(settings, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "super.users": "User:ANONYMOUS",
		"authorizer.class.name": apptest.StandardAuthorizer, "sasl.oauthbearer.groups.claim.name": "$.realm_access.roles",
		"sasl.oauthbearer.clock.skew.seconds": "0"})
	d := startWithUsers(t, settings)
	apptest.CreateTopics(t, d, nil, 1, 1, "words")
	root, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()))
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	for principal, permission := range map[string]auth.Permission{"Group:staff": auth.Allow, "Group:contractors": auth.Deny} {
		_, err := admin.New(root, time.Minute).Access.GrantACLs(t.Context(), principal, admin.Grant{Consume: []string{"words"}}, permission)
		if err != nil {
			t.Fatal(err)
		}
	}

	client, fetch := dialRaw(t, d.Addresses()[1].String()), kmsg.NewPtrFetchRequest()
	partition := kmsg.NewFetchRequestTopicPartition()
	fetch.Version, fetch.Topics = 12, []kmsg.FetchRequestTopic{{Topic: "words", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	for _, step := range []struct {
		groups []string
		want   kafka.ErrorCode
	}{
		{[]string{"staff"}, kafka.None}, {[]string{}, kafka.TopicAuthorizationFailed},
		{[]string{"staff"}, kafka.None}, {[]string{"staff", "contractors"}, kafka.TopicAuthorizationFailed},
	} {
		provider.SetClaims(map[string]any{"realm_access": map[string]any{"roles": step.groups}})
		if code, _ := client.logIn(oauth.Auth{Token: provider.Token(t, "kafka", time.Hour)}.AsMechanism()); code != kafka.None {
			t.Fatal(code)
		}
		response, err := client.call(fetch)
		if err != nil {
			t.Fatal(err)
		}
		if got := kafka.ErrorCode(response.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode); got != step.want {
			t.Errorf("with the groups %q: got %v, want %v", step.groups, got, step.want)
		}
	}

	// Kafka's clients log in again in time. This one does not.
	provider.SetClaims(map[string]any{"realm_access": map[string]any{"roles": "staff"}})
	for lifetime := 2 * time.Second; ; lifetime *= 2 {
		client = dialRaw(t, d.Addresses()[1].String())
		token := provider.Token(t, "kafka", lifetime)
		end := time.Now().Add(lifetime)
		_, _ = client.call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "OAUTHBEARER"})
		message := []byte("n,,\x01auth=Bearer " + token + "\x01\x01")
		response, err := client.call(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message})
		if err != nil || lifetime > time.Minute {
			t.Fatal(response, err)
		}
		if refusal := response.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes; len(refusal) == 0 {
			time.Sleep(time.Until(end))
			break
		}
	}
	if _, err := client.call(fetch); err == nil {
		t.Error("a fetch was answered after the token had expired")
	}
}
