package link_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// mayRead returns an allow for ann. A name that ends in a star is a prefix.
func mayRead(kind auth.ResourceType, name string) auth.ACL {
	a := auth.ACL{Type: kind, Pattern: auth.Literal, Name: name, Principal: "User:ann", Host: "*",
		Operation: auth.Read, Permission: auth.Allow}
	if prefix, isPrefix := strings.CutSuffix(name, "*"); isPrefix && prefix != "" {
		a.Pattern, a.Name = auth.Prefixed, prefix
	}
	return a
}

func (c cluster) changeACLs(removed bool, acls ...auth.ACL) {
	c.edit(func(e *controller.Editor) error {
		for _, a := range acls {
			e.Add(&metadata.ACLRecord{ACL: a, Removed: removed})
		}
		return nil
	})
}

func (c cluster) grant(acls ...auth.ACL) { c.changeACLs(false, acls...) }

// allowed returns the names in the allows for a type of resource, as mayRead takes them.
func (c cluster) allowed(kind auth.ResourceType) string {
	var names []string
	c.World.Run(4 * time.Second)
	c.image().ACLs(func(a *auth.ACL) bool {
		switch {
		case a.Type != kind || a.Permission != auth.Allow:
		case a.Pattern == auth.Prefixed:
			names = append(names, a.Name+"*")
		default:
			names = append(names, a.Name)
		}
		return true
	})
	slices.Sort(names)
	return strings.Join(names, " ")
}

func (c cluster) commitIn(topic, group string) {
	request := &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1,
		Topics: []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}}
	equal(c.T, "OffsetCommit", c.toGroup(group, request).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode, 0)
}

func (c cluster) deleteGroup(group string) {
	response := c.toGroup(group, &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{group}})
	equal(c.T, "DeleteGroups", response.(*kmsg.DeleteGroupsResponse).Groups[0].ErrorCode, 0)
}

func (p pair) link(spec wire.LinkSpec) { p.must(wire.LinkCommand{Action: wire.CreateLink, Spec: spec}) }

func only(topics ...string) wire.LinkSpec { return wire.LinkSpec{Topics: topics} }

func TestLinkWithFiltersOpensNothingElse(t *testing.T) {
	p := newPair(t, 1)
	p.new.create("hr")
	p.old.create("u")
	p.old.commit("shop", 0)
	p.old.commit("*", 0) // an ACL cannot name this group
	p.old.commitIn("u", "other")
	ofRole, denial, ids := mayRead(auth.Topic, "*"), mayRead(auth.Topic, "*"), mayRead(auth.TransactionalID, "*")
	ofRole.Principal, ofRole.Operation = "Role:writers", auth.Write
	denial.Principal, denial.Permission = "User:bob", auth.Deny
	p.old.grant(mayRead(auth.Topic, "*"), mayRead(auth.Topic, "t"), mayRead(auth.Group, "*"), mayRead(auth.Group, "other"))
	p.old.grant(ofRole, denial, ids)
	p.link(only("t"))
	equal(t, "topics", p.new.allowed(auth.Topic), "t t")
	equal(t, "groups", p.new.allowed(auth.Group), "shop")
	ofRole.Name = "t"
	for _, a := range []auth.ACL{ofRole, denial, ids} {
		equal(t, fmt.Sprint(a), p.new.image().HasACL(&a), true)
	}
	equal(t, "the number of ACLs", p.status().ACLs, 5)
	equal(t, "a difference names an ACL", strings.Contains(texts(p.status().Differences), "ACL"), false)
	p.says(p.status().Notes, "User:ann on *")

	p.old.Hosts[0].Kill()
	p.do(wire.FailOverLink)
	equal(t, "topics after the failover", p.new.allowed(auth.Topic), "t t")
	equal(t, "groups after the failover", p.new.allowed(auth.Group), "shop")
}

func TestAllowsKeepThePrefixesThatALinkCopiesInFull(t *testing.T) {
	for _, c := range []struct {
		spec               wire.LinkSpec
		local, allow, want string
	}{
		{wire.LinkSpec{}, "hr", "*", "*"},
		{only(".*", "t"), "hr", "*", "*"},
		{wire.LinkSpec{Groups: []string{"shop"}}, "hr", "*", "*"},
		{only("pay.*", "t"), "hr", "*", "pay* t"},
		{only(`pay\..*`), "hr", "p*", "pay.*"},
		{only("pay.*"), "hr", "pay.e*", "pay.e*"},
		{only("pay.*"), "hr", "pay.asia", "pay.asia"},
		{only("pay.*"), "hr", "h*", ""},
		{only("pay.*"), "payroll", "*", "pay.eu pay.us"},
		{only("pay.*"), "pay.us", "*", "pay.eu"},
		{only("pay.*"), "pay.us", "pay.us", ""},
		{only("pay.(eu|asia)"), "hr", "pay*", "pay.eu"},
		{only("t|pay.*"), "hr", "*", "pay.eu pay.us t"},
		{wire.LinkSpec{ExcludeTopics: []string{"pay.u.*"}}, "hr", "*", "pay.eu t"},
		{wire.LinkSpec{ExcludeTopics: []string{"hr"}}, "hr", "pay*", "pay*"},
		{wire.LinkSpec{ExcludeTopics: []string{".*-old"}}, "hr", "pay*", "pay.eu pay.us"},
	} {
		t.Run(fmt.Sprint(c.spec.Topics, c.spec.ExcludeTopics, c.local, " ", c.allow), func(t *testing.T) {
			p := newPair(t, 1)
			p.new.create(c.local)
			p.old.create("pay.eu")
			p.old.create("pay.us")
			p.old.grant(mayRead(auth.Topic, c.allow))
			p.link(c.spec)
			equal(t, "topics", p.new.allowed(auth.Topic), c.want)
		})
	}
}

func TestAllowsForGroupsFollowBothFilters(t *testing.T) {
	for want, spec := range map[string]wire.LinkSpec{
		"* unborn":             {},
		"audit shop-1 unborn":  only("t"),
		"shop-*":               {Topics: []string{"t"}, Groups: []string{"shop-.*"}},
		"shop-1 shop-u unborn": {ExcludeGroups: []string{"audit"}},
	} {
		t.Run(want, func(t *testing.T) {
			p := newPair(t, 1)
			p.old.create("u")
			p.old.commit("audit", 0)
			p.old.commit("shop-1", 0)
			p.old.commitIn("u", "shop-u")
			p.old.grant(mayRead(auth.Group, "*"), mayRead(auth.Group, "unborn"))
			p.link(spec)
			equal(t, "groups", p.new.allowed(auth.Group), want)
		})
	}
}

func TestNarrowedAllowsFollowTheSource(t *testing.T) {
	p := newPair(t, 1)
	wide := []auth.ACL{mayRead(auth.Topic, "*"), mayRead(auth.Group, "*")}
	p.old.grant(wide...)
	p.link(only("[tu]"))
	p.old.create("u")
	p.old.commitIn("u", "later")
	equal(t, "topics", p.new.allowed(auth.Topic), "t u")
	equal(t, "groups", p.new.allowed(auth.Group), "later")
	p.old.changeACLs(true, wide...)
	equal(t, "revoked topics", p.new.allowed(auth.Topic), "")
	equal(t, "revoked groups", p.new.allowed(auth.Group), "")
}

func TestGroupThatHasMovedKeepsItsNarrowedAllow(t *testing.T) {
	p := newPair(t, 1)
	p.old.grant(mayRead(auth.Group, "*"))
	p.old.commit("moved", 0)
	p.link(only("t"))
	p.old.deleteGroup("moved")
	p.new.restart(p.new.Hosts[0])
	equal(t, "while it exists here", p.new.allowed(auth.Group), "moved")
	p.new.deleteGroup("moved")
	equal(t, "once it is gone", p.new.allowed(auth.Group), "")
}

// copyAsIs does with ACLs what a link of version 0.9 did.
func (p pair) copyAsIs(acls ...auth.ACL) {
	p.do(wire.PauseLink)
	p.old.grant(acls...)
	p.new.grant(acls...)
	p.new.edit(func(e *controller.Editor) error {
		for _, a := range acls {
			mark, _ := json.Marshal([]any{int(a.Type), int(a.Pattern), a.Name, a.Principal, a.Host, int(a.Operation), int(a.Permission)})
			e.Add(metadata.Document(metadata.LinkedACLResource, "l/"+string(mark), true))
		}
		return nil
	})
}

func TestWideAllowsOfAnOlderLinkAreReplacedWithoutAGap(t *testing.T) {
	p, current := newFaultyPair(t, only("t"))
	p.old.commit("shop", 1)
	p.copyAsIs(mayRead(auth.Topic, "*"), mayRead(auth.Group, "*"))
	*current = failing(kmsg.OffsetFetch, kafka.NotCoordinator)
	p.new.restart(p.new.Hosts[0])
	p.do(wire.ResumeLink)
	equal(t, "topics", p.new.allowed(auth.Topic), "t")
	equal(t, "groups that cannot be read", p.new.allowed(auth.Group), "*")
	*current = nil
	equal(t, "groups", p.new.allowed(auth.Group), "shop")
}

func TestWideAllowThatWasRevokedHereDoesNotReturnNarrowed(t *testing.T) {
	p := newPair(t, 1)
	p.link(only("t"))
	p.copyAsIs(mayRead(auth.Topic, "*"))
	p.new.changeACLs(true, mayRead(auth.Topic, "*"))
	p.do(wire.ResumeLink)
	equal(t, "topics", p.new.allowed(auth.Topic), "")
}

// An ACL that names Gregor's own state opens it, so narrowing must not turn a wildcard into one.
func TestNarrowedAllowsDoNotReachGregorsOwnState(t *testing.T) {
	const query = "sql-q-n0123456789ab"
	p := newPair(t, 1)
	for _, topic := range []string{"_connect-configs", "_schemas", query + "-s-changelog", query + "-t-changelog"} {
		p.old.create(topic)
	}
	for _, group := range []string{"shop", "connect-files", query} {
		p.old.commit(group, 0)
	}
	all, named := mayRead(auth.Topic, "*"), mayRead(auth.Topic, query+"-t*")
	all.Operation = auth.AllOperations
	p.old.grant(all, named, mayRead(auth.Group, "*"))
	p.link(wire.LinkSpec{Topics: []string{"t", "_connect-configs", "_connect-.*", query + "-.*", "gregor-repairs.*"},
		Groups: []string{"shop", "connect-files.*", query}})
	equal(t, "topics", p.new.allowed(auth.Topic), "_schemas _schemas _schemas "+query+"-t* t")
	equal(t, "groups", p.new.allowed(auth.Group), "shop")
	for operation, want := range map[auth.Operation]bool{auth.Read: true, auth.Write: false, auth.AllOperations: false} {
		a := mayRead(auth.Topic, "_schemas")
		a.Operation = operation
		equal(t, operation.String(), p.new.image().HasACL(&a), want)
	}
}
