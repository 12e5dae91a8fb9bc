package host_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// startWithPermissions starts a node with an authorizer and a topic named "words". The returned connect function
// creates a client for one of the node's listeners: 0 for the admin, or 1 for users, who must log in. root is the
// admin's client.
func startWithPermissions(t *testing.T) (connect func(listener int, options ...kgo.Opt) *kgo.Client, root *admin.Client) {
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:ANONYMOUS"})
	connect = func(listener int, options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(d.Addresses()[listener].String()), kgo.DefaultProduceTopic("words"))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	root = admin.New(connect(0), 10*time.Second)
	if err := connect(0, kgo.AllowAutoTopicCreation()).ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return connect, root
}

func TestRoles(t *testing.T) {
	t.Parallel()
	connect, root := startWithPermissions(t)
	alice := connect(1, kgo.SASL(logins("alice", "secret")["SCRAM-SHA-256"]))
	produce := func() error { return alice.ProduceSync(t.Context(), kgo.StringRecord("v")).FirstErr() }
	do := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	grant := admin.Grant{Produce: []string{"words"}}

	do(root.Access.CreateRole(t.Context(), "billing"))
	_, err := root.Access.GrantACLs(t.Context(), "Role:billing", grant, auth.Allow)
	do(err)
	if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("without the role: %v", err)
	}
	do(root.Access.ChangeMembers(t.Context(), "billing", []string{"alice"}, true))
	if err := produce(); err != nil {
		t.Errorf("with the role: %v", err)
	}
	why, err := root.Access.Decide(t.Context(), auth.Client{Principal: admin.ParseMember("alice")}, auth.Write, auth.Topic, "words")
	do(err)
	if !why.Allowed || !slices.ContainsFunc(why.ACLs, func(a admin.ACL) bool { return a.Principal == "Role:billing" }) {
		t.Errorf("the decision does not name the role: %+v", why)
	}
	do(root.Access.ChangeMembers(t.Context(), "billing", []string{"alice"}, false))
	if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("after the role was revoked: %v", err)
	}
	do(root.Access.ChangeMembers(t.Context(), "billing", []string{"alice"}, true))
	do(root.Access.DeleteRole(t.Context(), "billing"))
	if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("after the role was deleted: %v", err)
	}

	// A user that may change configs must not be able to give itself a role, or to disable authorization.
	_, err = root.Access.GrantACLs(t.Context(), "User:alice", admin.Grant{Others: []admin.Right{{Operation: auth.AlterConfigs, Resource: auth.Cluster, Name: auth.ClusterName},
		{Operation: auth.Describe, Resource: auth.Cluster, Name: auth.ClusterName}}}, auth.Allow)
	do(err)
	asAlice, observe, retention := admin.New(alice, 10*time.Second), "observe", "1000"
	if err := asAlice.Access.ChangeMembers(t.Context(), "admin", []string{"alice"}, true); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("grant itself a role: %v", err)
	}
	if err := asAlice.AlterConfigs(t.Context(), admin.AllBrokers, []admin.ConfigChange{{Key: "authorizer.mode", Value: &observe}}, false); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("disable authorization: %v", err)
	}
	do(asAlice.AlterConfigs(t.Context(), admin.AllBrokers, []admin.ConfigChange{{Key: "log.retention.ms", Value: &retention}}, false))
	enforce := "enforce"
	do(root.AlterConfigs(t.Context(), admin.AllBrokers, []admin.ConfigChange{{Key: "authorizer.mode", Value: &enforce}}, false))
	replace := kmsg.NewPtrAlterConfigsRequest()
	replace.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}}
	replaced, err := replace.RequestWith(t.Context(), alice)
	do(err)
	if code := kafka.ErrorCode(replaced.Resources[0].ErrorCode); code != kafka.ClusterAuthorizationFailed {
		t.Errorf("remove all broker configs, including authorizer.mode: %v", code)
	}

	// Built-in roles
	if _, err := root.Access.GrantACLs(t.Context(), "Role:reader", grant, auth.Allow); err == nil || !strings.Contains(err.Error(), "built in") {
		t.Errorf("change a built-in role: %v", err)
	}
	do(root.Access.ChangeMembers(t.Context(), "reader", []string{"alice"}, true))
	if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("produce as a reader: %v", err)
	}
	offsets, err := kadm.NewClient(alice).ListEndOffsets(t.Context(), "words")
	do(errors.Join(err, offsets.Error()))
	do(root.Access.ChangeMembers(t.Context(), "admin", []string{"alice"}, true))
	if err := produce(); err != nil {
		t.Errorf("produce as an admin: %v", err)
	}
}
