package link_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/inventory"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

var dryRun = wire.LinkCommand{Action: wire.PromoteLink, DryRun: true}

func texts(all []wire.Difference) string {
	var lines []string
	for _, d := range all {
		lines = append(lines, inventory.Text(d, "there")+" | "+d.Remedy)
	}
	return strings.Join(lines, "\n")
}

// expectRefusal checks that verify, the dry run and the promotion all name a difference.
func (p pair) expectRefusal(words string) {
	p.Helper()
	p.says(texts(p.do(wire.VerifyLink).Verification.Others), words)
	p.says(texts(p.must(dryRun).Link.Differences), words)
	o := p.try(wire.LinkCommand{Action: wire.PromoteLink})
	p.says(o.Error, "cannot be promoted")
	p.says(o.Link.Obstacles, "--ignore-differences")
	p.says(texts(o.Link.Differences), words)
}

// join gives a group a member, whose session lasts for some milliseconds.
func (c cluster) join(group string, session int32) {
	joined := c.toGroup(group, &kmsg.JoinGroupRequest{Version: 3, Group: group, SessionTimeoutMillis: session, RebalanceTimeoutMillis: 5000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}}).(*kmsg.JoinGroupResponse)
	equal(c.T, "JoinGroup", joined.ErrorCode, 0)
	c.toGroup(group, &kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID})
}

func (c cluster) create(topics ...string) {
	for _, topic := range topics {
		c.edit(func(e *controller.Editor) error {
			_, err := e.CreateTopic(topic, 1, nil)
			return err
		})
		b := record.NewBuilder(record.DefaultBatchOptions())
		b.Add(c.World.Now().UnixMilli(), []byte("k"), nil)
		c.Request(c.Leader(topic, 0), &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 1000,
			Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}})
	}
}

func (c cluster) configure(kind metadata.ResourceType, name, key, value string) {
	c.edit(func(e *controller.Editor) error {
		e.Add(&metadata.ConfigRecord{Resource: metadata.Resource{Type: kind, Name: name}, Key: key, Value: &value})
		return nil
	})
}

func TestRewindFollowsAfterARestart(t *testing.T) {
	p := newPair(t, 1)
	p.old.produce("a=1", "b=1", "c=1", "d=1")
	p.old.commit("g", 3)
	p.do(wire.CreateLink)
	p.new.Hosts[0].Kill()
	p.old.commit("g", 1)
	p.new.Hosts[0].Start()
	p.new.Await("the node serves again", p.new.Hosts[0].Serves)
	p.settle()
	equal(t, "moved", p.status().MovedGroups, []string{})
	equal(t, "differences", texts(p.do(wire.PromoteLink).Link.Differences), "")
	equal(t, "offset", p.new.committed("g").Offset, 1)

	p.old.commit("g", 4)
	equal(t, "offset in the open topic", p.new.committed("g").Offset, 1)
	p.do(wire.DeleteLink)
	p.new.image().ConfiguredResources(metadata.LinkedACLResource, func(name string, _ *metadata.Configs) bool {
		t.Errorf("the mark %q has outlived the link", name)
		return true
	})
}

func TestGroupThatWouldSkipRecordsIsInTheWay(t *testing.T) {
	const text = "group g in t-0: 1 there, 4 here; records would be skipped | gregor group reset g --topic t:0 --to 1"
	for _, mend := range []bool{true, false} {
		p := newPair(t, 1)
		p.old.produce("a=1", "b=1", "c=1", "d=1")
		p.old.commit("g", 1)
		p.do(wire.CreateLink)
		p.new.commit("g", 4)
		p.expectRefusal(text)
		if !mend {
			equal(t, "differences", texts(p.must(wire.LinkCommand{Action: wire.PromoteLink, IgnoreDifferences: true}).Link.Differences), text)
			continue
		}
		p.new.commit("g", 1)
		p.old.commit("g", 2)
		equal(t, "differences", texts(p.do(wire.PromoteLink).Link.Differences), "")
		equal(t, "offset", p.new.committed("g").Offset, 2)
	}
}

// The group may have read another topic here, or this one before the cluster became a standby.
func TestGroupThatHadMembersFollowsWhereItHasNotCommitted(t *testing.T) {
	p := newPair(t, 1)
	p.old.produce("a=1", "b=1", "c=1", "d=1")
	p.old.commit("g", 1)
	p.new.join("g", 6000)
	p.new.World.Run(10 * time.Second)
	p.do(wire.CreateLink)
	equal(t, "first offset", p.new.committed("g").Offset, 1)
	p.new.join("g", 60_000)
	p.old.commit("g", 3)
	p.says(texts(p.must(dryRun).Link.Differences), "group g in t-0: 3 there, 1 here; records would be read again")
	p.new.World.Run(time.Minute)
	equal(t, "differences", texts(p.do(wire.PromoteLink).Link.Differences), "")
	equal(t, "last offset", p.new.committed("g").Offset, 3)
}

func TestShareGroupKeepsItsStartAndConfigs(t *testing.T) {
	p := newPair(t, 3)
	p.old.produce("a=1", "b=1", "c=1", "d=1")
	p.old.configure(metadata.GroupResource, "jobs", "share.isolation.level", "read_committed")
	p.old.configure(metadata.GroupResource, "later", "share.auto.offset.reset", "earliest")
	start := func(offset int64) {
		request := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "jobs", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t",
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}}}}}
		equal(t, "AlterShareGroupOffsets", p.old.toGroup("jobs", request).(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode, 0)
	}
	start(1)
	p.do(wire.CreateLink)
	start(2)
	p.new.configure(metadata.GroupResource, "jobs", "share.isolation.level", "read_uncommitted")
	p.expectRefusal("share.isolation.level of group jobs: read_committed there, read_uncommitted here; records would be misread")
	p.new.configure(metadata.GroupResource, "jobs", "share.isolation.level", "read_committed")
	equal(t, "differences", texts(p.do(wire.PromoteLink).Link.Differences), "")
	request := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "jobs"}}}
	equal(t, "start", p.new.toGroup("jobs", request).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0].StartOffset, 2)
	reset, _ := p.new.image().Config(metadata.GroupResource, "later", "share.auto.offset.reset")
	equal(t, "the config of a group that does not exist yet", reset, "earliest")
}

func TestFinishedRecordsOfAShareGroupAreSkippedOrNamed(t *testing.T) {
	p, current := newFaultyPair(t, wire.LinkSpec{})
	p.old.produce("b=1", "c=1")
	lag := int64(1)
	*current = func(_ kmsg.Request, response kmsg.Response) error {
		if r, ok := response.(*kmsg.DescribeShareGroupOffsetsResponse); ok && len(r.Groups[0].Topics) > 0 {
			r.Groups[0].Topics[0].Partitions[0].Lag = lag
		}
		return nil
	}
	p.old.toGroup("jobs", &kmsg.AlterShareGroupOffsetsRequest{GroupID: "jobs", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t",
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 0}}}}})
	p.says(texts(p.status().Differences), "group jobs in t-0: lag 1 there, lag 3 here; records would be read again")
	lag = 0
	equal(t, "differences", texts(p.do(wire.PromoteLink).Link.Differences), "")
	request := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "jobs"}}}
	equal(t, "start", p.new.toGroup("jobs", request).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0].StartOffset, 3)
}

func TestSchemasFollowAFilterOrAreInTheWay(t *testing.T) {
	const lacking = "schemas, the topic _schemas: 1 offset there, no copy here; records would be misread | "
	for name, c := range map[string]struct {
		exclude []string
		own     bool
		remedy  string
	}{"follow": {}, "excluded": {exclude: []string{"_.*"}, remedy: "gregor link create l-_schemas"}, "taken": {own: true, remedy: "delete"}} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, 1)
			if p.old.create("_schemas"); c.own {
				p.new.create("_schemas")
			}
			created := p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{Topics: []string{"t.*"}, ExcludeTopics: c.exclude}})
			if c.remedy == "" {
				equal(t, "differences", texts(created.Link.Differences)+texts(p.do(wire.FailOverLink).Link.Differences), "")
				equal(t, "schemas", p.status().Topics[0].Opened.Ends, []int64{1})
				return
			}
			p.says(texts(created.Link.Differences), lacking+c.remedy)
			p.expectRefusal(lacking + c.remedy)
			p.old.Hosts[0].Kill()
			p.new.World.Run(20 * time.Second)
			p.says(texts(p.do(wire.FailOverLink).Link.Differences), lacking)
		})
	}
}

func TestTopicsOfConnectAreCopiedOrNamed(t *testing.T) {
	for gregor, copied := range map[bool]int{true: 2, false: 3} {
		p, current := newFaultyPair(t, wire.LinkSpec{})
		*current = func(_ kmsg.Request, response kmsg.Response) error {
			if r, ok := response.(*kmsg.ListGroupsResponse); ok && !gregor {
				r.UnknownTags = kmsg.Tags{}
			}
			return nil
		}
		p.old.create("_connect-configs", "_connect-dlq")
		equal(t, "topics", len(p.status().Topics), copied)
		for _, all := range [][]wire.Difference{p.status().Differences, p.do(wire.VerifyLink).Verification.Others, p.do(wire.PromoteLink).Link.Differences} {
			equal(t, "it is named", strings.Contains(texts(all), "--topics _connect-configs"), gregor)
		}
	}
}

func TestSourceCannotChangeTheACLsOfAnOpenTopic(t *testing.T) {
	p := newPair(t, 1)
	p.old.create("u")
	acl := func(kind auth.ResourceType, pattern auth.PatternType, name string, permission auth.Permission) auth.ACL {
		return auth.ACL{Type: kind, Pattern: pattern, Name: name, Principal: "User:shop", Host: "*", Operation: auth.Read, Permission: permission}
	}
	change := func(removed bool, acls ...auth.ACL) {
		p.old.edit(func(e *controller.Editor) error {
			for _, a := range acls {
				e.Add(&metadata.ACLRecord{ACL: a, Removed: removed})
			}
			return nil
		})
	}
	grants := []auth.ACL{acl(auth.Topic, auth.Literal, "u", auth.Allow), acl(auth.Topic, auth.Literal, "t", auth.Allow),
		acl(auth.Topic, auth.Prefixed, "t", auth.Allow), acl(auth.Group, auth.Literal, "g", auth.Allow)}
	denials := []auth.ACL{acl(auth.Topic, auth.Literal, "u", auth.Deny), acl(auth.Topic, auth.Literal, "t", auth.Deny),
		acl(auth.Topic, auth.Literal, "*", auth.Deny), acl(auth.Group, auth.Literal, "g", auth.Deny)}
	change(false, grants...)
	p.do(wire.CreateLink)
	p.must(wire.LinkCommand{Action: wire.PromoteLink, Topics: []string{"t"}, IgnoreUsers: true})
	change(true, grants...)
	change(false, denials...)
	for i := range grants {
		follows := grants[i].Name == "u"
		equal(t, "the grant on "+grants[i].Name, p.new.image().HasACL(&grants[i]), !follows)
		equal(t, "the denial on "+denials[i].Name, p.new.image().HasACL(&denials[i]), follows)
	}
	p.says(texts(p.status().Differences), "ACL User:shop read=topic:*: deny there, none here")
	p.says(p.status().Notes, "gone from the source")
}

func TestConfigsAreSyncedOnceMoreAfterSealing(t *testing.T) {
	p, current := newFaultyPair(t, wire.LinkSpec{})
	*current = failing(kmsg.FindCoordinator, errTimeout) // only the last sync of a group needs it
	p.old.commit("g", 1)
	equal(t, "state", p.try(wire.LinkCommand{Action: wire.PromoteLink}).Link.Topics[0].State, wire.Promoting)
	p.old.set("retention.ms", "-1")
	*current = nil
	p.do(wire.PromoteLink)
	equal(t, "retention", p.new.log().Settings().Storage.RetentionMs, -1)
}

func TestSettingsAreCarriedOverOrShown(t *testing.T) {
	p := newPair(t, 1)
	p.new.Config = config.Static{"link.sync.interval.ms": "300", "transaction.max.timeout.ms": "60000", "log.roll.hours": "1",
		"log.message.timestamp.type": "LogAppendTime"}
	p.new.restart(p.new.Hosts[0])
	p.old.configure(metadata.BrokerResource, "", "min.insync.replicas", "2")
	p.old.configure(metadata.QuotaResource, "user=shop", "producer_byte_rate", "1e+06")
	created := p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{Configs: map[string]string{"retention.ms": "-1"}}})
	p.says(created.Messages, "trimmed with its source")
	p.new.set("retention.bytes", "1000")
	p.expectRefusal("retention.bytes of t: -1 there, 1000 here; records would be deleted")
	p.new.set("retention.bytes", "-1")
	equal(t, "differences", texts(p.do(wire.PromoteLink).Link.Differences),
		`min.insync.replicas of t: 2 there, 1 here; a protection would be lost | gregor config set --topic t min.insync.replicas=2
retention.ms of t: 604800000 there, -1 here | gregor config set --topic t retention.ms=604800000
producer.id.expiration.ms: 600000 there, 86400000 here | gregor config set --broker-defaults producer.id.expiration.ms=600000
transaction.max.timeout.ms: 900000 there, 60000 here | restart each node with --set transaction.max.timeout.ms=900000
quota user=shop producer_byte_rate: 1000000 there, none here | gregor quota set user=shop --produce 1000000
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer there, none here; `+
			"a protection would be lost | gregor cluster secure")
}

func TestWhatCannotBeReadIsNotCalledEqual(t *testing.T) {
	p, current := newFaultyPair(t, wire.LinkSpec{})
	*current = failing(kmsg.DescribeClientQuotas, kafka.ClusterAuthorizationFailed)
	p.new.restart(p.new.Hosts[0])
	p.says(texts(p.must(dryRun).Link.Differences), "quotas: not checked, because")
	*current = func(kmsg.Request, kmsg.Response) error { return errors.New("it is gone") }
	p.new.restart(p.new.Hosts[0])
	printed := texts(p.do(wire.FailOverLink).Link.Differences)
	for _, kind := range []string{"topic configs", "node settings", "schemas", "positions of groups", "group configs", "ACLs", "quotas"} {
		p.says(printed, kind+": not checked")
	}
}

func TestHangingTransactionComesWithItsRemedy(t *testing.T) {
	p := newPair(t, 1)
	p.old.begin("hangs", 0)
	p.do(wire.CreateLink)
	p.says(p.status().Obstacles, "gregor txn hanging --abort")
}
