package link_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

func TestGroupOffsetsAreCappedAndHaveNoEpoch(t *testing.T) {
	p := newPair(t, 3)
	p.old.produce("a=1", "b=1")
	p.old.commit("g", 3)
	p.old.commit("other", 1)
	p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{ExcludeGroups: []string{"o.*"}}})
	equal(t, "capped", p.new.committed("g"), kmsg.OffsetFetchResponseTopicPartition{Offset: 2, LeaderEpoch: -1, Metadata: new("note")})
	equal(t, "excluded", p.new.committed("other").Offset, -1)
	p.old.produce("c=1", "d=1")
	equal(t, "caught up", p.new.committed("g").Offset, 3)
	p.old.commit("g", 0)
	equal(t, "reset", p.new.committed("g").Offset, 0)
}

func TestMovedGroupsAreLeftAlone(t *testing.T) {
	p := newPair(t, 1)
	p.old.produce("a=1", "b=1", "c=1", "d=1")
	p.old.commit("joined", 1)
	p.old.commit("committed", 1)
	p.old.commit("rewound", 2)
	p.do(wire.CreateLink)
	p.new.commit("committed", 3)
	p.new.commit("rewound", 0)
	p.new.join("joined", 600_000)
	for _, group := range []string{"joined", "committed", "rewound"} {
		p.old.commit(group, 2)
	}
	for range 2 {
		equal(t, "offsets", []int64{p.new.committed("joined").Offset, p.new.committed("committed").Offset, p.new.committed("rewound").Offset},
			[]int64{1, 3, 0})
		equal(t, "moved", p.status().MovedGroups, []string{"committed", "joined", "rewound"})
		p.new.restart(p.new.Hosts[0])
	}
}

func TestConfigsAndPartitionsFollowButLocalChangesStay(t *testing.T) {
	p := newPair(t, 1, "retention.bytes=1000000", "unclean.leader.election.enable=true")
	p.do(wire.CreateLink)
	p.new.set("retention.bytes", "5000000")
	p.old.set("retention.bytes", "2000000")
	p.old.edit(func(e *controller.Editor) error {
		e.Add(&metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.BrokerResource}, Key: "log.retention.ms", Value: new("-1")})
		_, err := e.CreateTopic("u", 1, nil)
		return errors.Join(err, e.Grow(e.Image().Topic("t"), 5))
	})
	equal(t, "topics", p.status().Topics, []wire.LinkedTopic{{Topic: "t", State: wire.Copying, Partitions: 5, LeftOut: []string{"unclean.leader.election.enable=true"}},
		{Topic: "u", State: wire.Copying, Partitions: 1}})
	o := p.new.log().Settings().Storage
	equal(t, "retention", []int64{o.RetentionBytes, o.RetentionMs}, []int64{5000000, -1})
}

func TestOnlyCopiedACLsAreRemovedAndUsersAreNamed(t *testing.T) {
	p := newPair(t, 1)
	acl := func(user string) *auth.ACL {
		return &auth.ACL{Type: auth.Topic, Pattern: auth.Literal, Name: "t", Principal: "User:" + user, Host: "*", Operation: auth.Write, Permission: auth.Allow}
	}
	change := func(c cluster, removed bool, users ...string) {
		c.edit(func(e *controller.Editor) error {
			for _, user := range users {
				e.Add(&metadata.ACLRecord{ACL: *acl(user), Removed: removed})
			}
			return nil
		})
	}
	change(p.old, false, "both", "dropped", "kept", "revoked")
	change(p.new, false, "both", "own")
	p.do(wire.CreateLink)
	change(p.old, true, "both", "dropped")
	change(p.new, true, "revoked")
	for user, want := range map[string]bool{"both": true, "own": true, "kept": true, "dropped": false, "revoked": false} {
		equal(t, user, p.new.image().HasACL(acl(user)), want)
	}
	p.says(p.try(wire.LinkCommand{Action: wire.PromoteLink}).Link.Obstacles, "kept, revoked")
	p.must(wire.LinkCommand{Action: wire.PromoteLink, IgnoreUsers: true})
}

func TestSchemasAreLinkedOnlyIntoAnEmptyRegistry(t *testing.T) {
	for used, state := range map[bool]wire.LinkState{false: wire.Copying, true: wire.Unlinked} {
		p := newPair(t, 1)
		for _, c := range []cluster{p.old, p.new} {
			c.edit(func(e *controller.Editor) error {
				_, err := e.CreateTopic("_schemas", 1, nil)
				return err
			})
		}
		if b := record.NewBuilder(record.DefaultBatchOptions()); used {
			b.Add(1, []byte("key"), nil)
			p.new.Request(p.new.Hosts[0], &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 1000,
				Topics: []kmsg.ProduceRequestTopic{{Topic: "_schemas", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b.Build()}}}}})
		}
		p.do(wire.CreateLink)
		equal(t, "state", p.status().Topics[0].State, state)
		equal(t, "a difference is reported", len(p.differences()) > 0, used)
	}
}

func TestGroupOffsetsAgeWhileOneIsNotCopied(t *testing.T) {
	p, current := newFaultyPair(t, wire.LinkSpec{})
	p.old.commit("g", 1)
	for name, spoil := range map[string]func(*kmsg.OffsetFetchResponse){
		"omitted": func(r *kmsg.OffsetFetchResponse) { r.Groups = nil },
		"group":   func(r *kmsg.OffsetFetchResponse) { r.Groups[0].ErrorCode = kafka.NotCoordinator.Code() },
		"partition": func(r *kmsg.OffsetFetchResponse) {
			r.Groups[0].Topics[0].Partitions[0].ErrorCode = kafka.UnknownServerError.Code()
		},
	} {
		*current = func(_ kmsg.Request, response kmsg.Response) error {
			if r, ok := response.(*kmsg.OffsetFetchResponse); ok {
				spoil(r)
			}
			return nil
		}
		last := p.status().GroupOffsetsAt
		equal(t, name, p.status().GroupOffsetsAt, last)
		equal(t, name+": it is an error", p.status().GroupsFailingSince > 0, name != "partition")
		*current = nil
		equal(t, name+": they are copied again", p.status().GroupOffsetsAt > last, true)
		equal(t, name+": the error", p.status().GroupsError, "")
	}
}
