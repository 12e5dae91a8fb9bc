package host_test

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// A node must refuse to start if its settings ask for access control that it would not actually enforce.
func TestAuthorizerSettings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		static config.Static
		want   string // substring of the expected error
	}{
		{config.Static{"authorizer.class.name": "com.example.Authorizer"}, "com.example.Authorizer is not supported"},
		{config.Static{"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "admin"}, `super.users: invalid principal "admin"`},
		{config.Static{"super.users": "User:admin"}, "super.users has no effect"},
		{config.Static{"allow.everyone.if.no.acl.found": "true"}, "allow.everyone.if.no.acl.found has no effect"},
		{config.Static{"audit.topic": "audit"}, "audit.topic has no effect"},
		{config.Static{"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:admin", "join": "127.0.0.1:1"}, "add User:ANONYMOUS to super.users"},
	} {
		c.static["listeners"] = "PLAINTEXT://127.0.0.1:0"
		d, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: c.static})
		if err == nil {
			_ = d.Close()
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v", c.static, err)
		}
	}
}

func TestOnlyAdministratorsManageACLs(t *testing.T) {
	t.Parallel()
	d := startWithUsers(t, config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:ANONYMOUS"})
	connect := func(listener int, options ...kgo.Opt) *kadm.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(d.Addresses()[listener].String()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return kadm.NewClient(client)
	}
	admin, alice := connect(0), connect(1, kgo.SASL(logins("alice", "secret")["SCRAM-SHA-256"]))
	create := func(client *kadm.Client, operation kadm.ACLOperation) error {
		results, err := client.CreateACLs(t.Context(), kadm.NewACLs().Clusters().Allow("User:alice").AllowHosts("127.0.0.0/8").Operations(operation))
		if err != nil {
			return err
		}
		return results[0].Err
	}
	describe := func() error {
		results, err := alice.DescribeACLs(t.Context(), kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations())
		if err != nil {
			return err
		}
		return results[0].Err
	}
	if err := create(alice, kadm.OpAlter); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("create without permission: %v", err)
	}
	if err := describe(); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("describe without permission: %v", err)
	}
	if err := create(admin, kadm.OpDescribe); err != nil {
		t.Fatal(err)
	}
	if err := describe(); err != nil {
		t.Errorf("describe with permission: %v", err)
	}
	if err := create(alice, kadm.OpAlter); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("create with only the Describe permission: %v", err)
	}
	if err := create(admin, kadm.OpAlter); err != nil {
		t.Fatal(err)
	}
	if err := create(alice, kadm.OpAlter); err != nil {
		t.Errorf("create with permission: %v", err)
	}
}

// Clients connect to the second node, which forwards some of their requests to the first.
func TestPermissionsInCluster(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	static := config.Static{"listeners": "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"authorizer.class.name": apptest.StandardAuthorizer, "super.users": "User:ANONYMOUS"}
	first := startWithUsers(t, maps.Clone(static))
	static["join"] = first.Addresses()[0].String()
	second := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static})
	connect := func(d *daemon.Daemon, options ...kgo.Opt) *kgo.Client {
		options = append(options, kgo.RequestRetries(0), kgo.RecordDeliveryTimeout(10*time.Second))
		if len(options) == 2 {
			options = append(options, kgo.SeedBrokers(d.Addresses()[0].String()))
		} else {
			options = append(options, kgo.SeedBrokers(d.Addresses()[1].String()), kgo.SASL(logins("alice", "secret")["SCRAM-SHA-512"]))
		}
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	superUser := connect(second)
	admin := kadm.NewClient(superUser)
	// known waits until both nodes have the given number of ACLs. The node that served the request sees a change
	// immediately; the other node sees it a little later.
	known := func(acls int) {
		t.Helper()
		all := kmsg.NewPtrDescribeACLsRequest()
		all.ResourceType, all.ResourcePatternType, all.Operation, all.PermissionType = 1, 1, 1, 1
		for node := range 2 {
			for found := -1; found != acls; {
				resp, err := superUser.Broker(node).RetriableRequest(ctx, all)
				if err != nil {
					t.Fatal(err)
				}
				found = 0
				for _, r := range resp.(*kmsg.DescribeACLsResponse).Resources {
					found += len(r.ACLs)
				}
			}
		}
	}
	acls := func(topics string) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics(topics).ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:alice").AllowHosts()
	}
	for _, b := range []*kadm.ACLBuilder{acls("a").Operations(kadm.OpCreate, kadm.OpRead, kadm.OpWrite),
		kadm.NewACLs().Groups("g").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").AllowHosts().Operations(kadm.OpRead),
		kadm.NewACLs().TransactionalIDs("x").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").AllowHosts().Operations(kadm.OpWrite)} {
		if results, err := admin.CreateACLs(ctx, b); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	known(5)
	if _, err := admin.CreateTopic(ctx, 1, 2, nil, "secret"); err != nil {
		t.Fatal(err)
	}
	client := connect(second, kgo.ConsumerGroup("g"), kgo.ConsumeRegex(), kgo.ConsumeTopics(".*"), kgo.MetadataMinAge(50*time.Millisecond))
	alice := kadm.NewClient(client)
	for topic, want := range map[string]error{"a1": nil, "b1": kerr.TopicAuthorizationFailed} {
		if _, err := alice.CreateTopic(ctx, 1, 2, nil, topic); !errors.Is(err, want) {
			t.Errorf("create %s: %v", topic, err)
		}
	}
	produce := func(c *kgo.Client, topic string) error {
		return c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(topic)}).FirstErr()
	}
	if err := produce(client, "a1"); err != nil {
		t.Error(err)
	}
	if err := produce(connect(second, kgo.DefaultProduceTopic("secret")), "secret"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("produce without permission: %v", err)
	}
	fetches := client.PollFetches(ctx)
	for errors.Is(fetches.Err(), kerr.NotCoordinator) { // the group's coordinator may move to the second node
		fetches = client.PollFetches(ctx)
	}
	if fetches.Err() != nil || len(fetches.Records()) != 1 || string(fetches.Records()[0].Value) != "a1" {
		t.Errorf("consumed %v: %v", fetches.Records(), fetches.Err())
	}
	for id, want := range map[string]error{"x": nil, "y": kerr.TransactionalIDAuthorizationFailed} {
		producer := connect(second, kgo.TransactionalID(id))
		err := producer.BeginTransaction()
		if err == nil {
			err = produce(producer, "a1")
		}
		if err == nil {
			err = producer.EndTransaction(ctx, kgo.TryCommit)
		}
		if !errors.Is(err, want) {
			t.Errorf("transactional id %s: %v", id, err)
		}
	}
	if results, err := admin.DeleteACLs(ctx, acls("a").Operations(kadm.OpWrite)); err != nil || len(results[0].Deleted) != 1 {
		t.Fatal(results, err)
	}
	known(4)
	if err := produce(client, "a1"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("produce after the permission was removed: %v", err)
	}
}
