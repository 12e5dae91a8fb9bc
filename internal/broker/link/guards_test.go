package link_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// fault changes a response of the source, or replaces it with an error.
type fault func(kmsg.Request, kmsg.Response) error

type faultySource struct {
	link.Source
	fault *fault
}

func (s faultySource) Call(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error)) {
	s.Source.Call(to, request, func(response kmsg.Response, err error) {
		if err == nil && *s.fault != nil {
			err = (*s.fault)(request, response)
		}
		if err != nil {
			response = nil
		}
		answered(response, err)
	})
}

// newFaultyPair returns a pair with a link, and the place for a fault between the two.
func newFaultyPair(t *testing.T, spec wire.LinkSpec) (pair, *fault) {
	p, current := newPair(t, 1), new(fault)
	healthy := p.new.DialSource
	p.new.DialSource = func(process *nodetest.Process) link.Dial {
		dial := healthy(process)
		return func(spec wire.LinkSpec) link.Source { return faultySource{dial(spec), current} }
	}
	p.new.restart(p.new.Hosts[0])
	p.old.produce("a=1")
	p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: spec})
	return p, current
}

var errTimeout = errors.New("the source is silent")

func failing(key kmsg.Key, err error) fault {
	return func(request kmsg.Request, _ kmsg.Response) error {
		if request.Key() == key.Int16() {
			return err
		}
		return nil
	}
}

// ofLogEnds is a fault in the answers about the leaders' log ends.
func ofLogEnds(change func(*kmsg.ListOffsetsResponse) error) fault {
	return func(request kmsg.Request, response kmsg.Response) error {
		if r, ok := request.(*kmsg.ListOffsetsRequest); ok && r.ReplicaID == kafka.DebuggingReplica {
			return change(response.(*kmsg.ListOffsetsResponse))
		}
		return nil
	}
}

var refusedLogEnd = ofLogEnds(func(r *kmsg.ListOffsetsResponse) error {
	r.Topics[0].Partitions[0].ErrorCode = kafka.PolicyViolation.Code()
	return nil
})

func TestPromotionWaitsWhileACheckFails(t *testing.T) {
	for name, c := range map[string]struct {
		fault    fault
		obstacle string
	}{
		"log ends time out":    {ofLogEnds(func(*kmsg.ListOffsetsResponse) error { return errTimeout }), "acks=1"},
		"a log end is refused": {refusedLogEnd, "acks=1"},
		"log ends are missing": {ofLogEnds(func(r *kmsg.ListOffsetsResponse) error { r.Topics = nil; return nil }), "acks=1"},
		"users":                {failing(kmsg.DescribeUserSCRAMCredentials, errTimeout), "--ignore-users"},
		"hidden groups":        {failing(kmsg.FindCoordinator, errTimeout), "sees the groups"},
	} {
		t.Run(name, func(t *testing.T) {
			p, current := newFaultyPair(t, wire.LinkSpec{NoACLs: true})
			*current = c.fault
			o := p.try(wire.LinkCommand{Action: wire.PromoteLink})
			equal(t, "the topic is open", o.Link.Topics[0].State.Open(), false)
			p.says(o.Link.Obstacles, c.obstacle)
			*current = nil
			p.do(wire.PromoteLink)
			p.expectSame()
		})
	}
}

func TestSourceThatNeverAllowsACheckCanBeLeft(t *testing.T) {
	for _, c := range []struct {
		fault   fault
		command wire.LinkCommand
	}{
		{refusedLogEnd, wire.LinkCommand{Action: wire.FailOverLink}},
		{failing(kmsg.DescribeUserSCRAMCredentials, errTimeout), wire.LinkCommand{Action: wire.PromoteLink, IgnoreUsers: true}},
		{failing(kmsg.DescribeUserSCRAMCredentials, kafka.UnsupportedVersion), wire.LinkCommand{Action: wire.PromoteLink}},
	} {
		p, current := newFaultyPair(t, wire.LinkSpec{})
		*current = c.fault
		p.try(wire.LinkCommand{Action: wire.PromoteLink})
		p.must(c.command)
		p.new.produce("b=1")
	}
}

func TestACLStaysWhileGroupsCannotBeListed(t *testing.T) {
	p, current := newFaultyPair(t, wire.LinkSpec{Groups: []string{"shop-1"}})
	acl := auth.ACL{Type: auth.Group, Pattern: auth.Prefixed, Name: "shop-", Principal: "User:shop", Host: "*",
		Operation: auth.Read, Permission: auth.Allow}
	p.old.commit("shop-1", 1)
	p.old.edit(func(e *controller.Editor) error { return e.CreateACL(acl) })
	acl.Pattern, acl.Name = auth.Literal, "shop-1"
	equal(t, "the ACL is copied", p.new.image().HasACL(&acl), true)
	*current = failing(kmsg.ListGroups, errTimeout)
	p.new.restart(p.new.Hosts[0])
	equal(t, "the ACL stays", p.new.image().HasACL(&acl), true)
}

// A source lists only the groups that the link's user may describe.
func TestNewControllerReportsAHiddenGroupOfAConnector(t *testing.T) {
	p, current := newFaultyPair(t, wire.LinkSpec{NoACLs: true})
	p.old.commit("connect-files", 1)
	p.old.commit("g", 1)
	p.settle()
	*current = func(_ kmsg.Request, response kmsg.Response) error {
		switch r := response.(type) {
		case *kmsg.ListGroupsResponse:
			r.Groups = slices.DeleteFunc(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == "connect-files" })
		case *kmsg.FindCoordinatorResponse:
			for i := range r.Coordinators {
				r.Coordinators[i].ErrorCode = kafka.GroupAuthorizationFailed.Code()
			}
		}
		return nil
	}
	p.new.restart(p.new.Hosts[0])
	p.says(p.status().GroupsError, "connect-files")
	p.says(p.status().GroupsError, "gregor role add")
	*current = nil
	p.old.commit("connect-files", 0)
	equal(t, "the error", p.status().GroupsError, "")
	equal(t, "the offset after a rewind", p.new.committed("connect-files").Offset, 0)
}
