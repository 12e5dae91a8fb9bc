package controller

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// store adds records as an older version would have.
func (c *cluster) store(t *testing.T, records ...metadata.Record) {
	c.Edit(func(e *Editor) error {
		e.Add(records...)
		return nil
	}, func(_ int64, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	c.settle()
}

func member(role, principal string) metadata.Record {
	return &metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.RoleResource, Name: role}, Key: principal, Value: new("true")}
}

func (c *cluster) groupACLs() (texts []string) {
	c.image().ACLs(func(a *auth.ACL) bool {
		texts = append(texts, a.Principal+" "+a.Operation.String()+" "+a.Name)
		return true
	})
	slices.Sort(texts)
	return texts
}

type roleConfigs struct{ testConfigs }

func (roleConfigs) Check(metadata.ResourceType, string, string, string) error { return nil }

func TestEarlierReadersGetTheirGroups(t *testing.T) {
	c := newCluster(t, 1)
	c.options.Configs = roleConfigs{}
	c.store(t, member("reader", "User:ann"), member("reader", "Group:analysts"), member("monitor", "User:grafana"))
	c.Edit(func(e *Editor) error { // as "gregor role add" does
		role := resourceEdit{kind: kmsg.ConfigResourceType(metadata.RoleResource), name: auth.ReaderRole}
		return e.configure(role, map[string]*string{"User:ann": new("true"), "User:new": new("true")})
	}, func(_ int64, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	c.world.Run(migrationInterval)
	want := []string{"Group:analysts Read *", "User:ann Read *"}
	if got := c.groupACLs(); !slices.Equal(got, want) || c.image().EarlierReaders() != nil {
		t.Fatalf("got %q, want %q", got, want)
	}

	// Ann's ACL is narrowed. Then the cluster goes back to 0.9 for a while.
	all := auth.ACL{Type: auth.Group, Pattern: auth.Literal, Name: "*", Principal: "User:ann", Host: "*", Operation: auth.Read,
		Permission: auth.Allow}
	c.store(t, &metadata.ACLRecord{ACL: all, Removed: true}, member("reader", "User:meanwhile"))
	c.world.Run(migrationInterval)
	if got, want := c.groupACLs(), []string{"Group:analysts Read *", "User:meanwhile Read *"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

type openConfigs struct{ testConfigs }

func (o openConfigs) Default(image *metadata.Image, kind metadata.ResourceType, name, key string) string {
	if key == "allow.everyone.if.no.acl.found" {
		return "true"
	}
	return o.testConfigs.Default(image, kind, name, key)
}

func TestMigrationOfReadersClosesNoOpenGroup(t *testing.T) {
	c := newCluster(t, 1)
	c.options.Configs = openConfigs{}
	billing := auth.ACL{Type: auth.Group, Pattern: auth.Literal, Name: "billing", Principal: "User:bob", Host: "*", Operation: auth.Read,
		Permission: auth.Allow}
	c.store(t, member("reader", "User:ann"), &metadata.ACLRecord{ACL: billing})
	c.world.Run(migrationInterval)

	var acls []auth.ACL
	c.image().ACLs(func(a *auth.ACL) bool {
		acls = append(acls, *a)
		return true
	})
	a := auth.NewAuthorizer(auth.Config{AllowIfNoACL: true}, acls)
	a.Apply([]auth.Change{{Membership: auth.Membership{Role: auth.ReaderRole, Member: user("ann")}}}, 1)
	for _, joins := range [][2]string{{"ann", "billing"}, {"ann", "open"}, {"stranger", "open"}} {
		if !a.Authorize(auth.Client{Principal: user(joins[0])}, auth.Read, auth.Group, joins[1]) {
			t.Errorf("%s cannot join %s with %q", joins[0], joins[1], c.groupACLs())
		}
	}
}

func TestOlderServiceTopicGetsCompaction(t *testing.T) {
	c := newCluster(t, 1)
	c.Edit(func(e *Editor) error {
		_, err := e.CreateTopic(kafka.SchemasTopic, 1, map[string]string{"cleanup.policy": "delete"})
		return err
	}, func(int64, error) {})
	c.settle()
	policy := func() string {
		value, _ := c.image().Config(metadata.TopicResource, kafka.SchemasTopic, "cleanup.policy")
		return value
	}
	if policy() != "delete" {
		t.Fatalf("a copy has cleanup.policy=%s", policy())
	}
	if c.world.Run(migrationInterval); policy() != "compact" {
		t.Errorf("cleanup.policy is still %s", policy())
	}
}
