package link_test

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

func TestLinkDeniesToMembersWhatTheirRoleIsDenied(t *testing.T) {
	p := newPair(t, 1)
	setInRole := func(key string, value *string) {
		p.old.edit(func(e *controller.Editor) error {
			role := metadata.Resource{Type: metadata.RoleResource, Name: "contractors"}
			e.Add(&metadata.ConfigRecord{Resource: role, Key: key, Value: value})
			return nil
		})
	}
	denialFor := func(principal string) auth.ACL {
		a := mayRead(auth.Topic, "t")
		a.Principal, a.Permission = principal, auth.Deny
		return a
	}
	isDenied := func(principal string) bool {
		p.new.World.Run(4 * time.Second)
		return p.new.image().HasACL(new(denialFor(principal)))
	}
	setInRole(kafka.RoleExists, new("true"))
	setInRole("User:ann", new(""))
	setInRole("Group:agency", new(""))
	p.old.grant(mayRead(auth.Topic, "*"), denialFor("Role:contractors"), denialFor("Role:missing"))
	p.link(wire.LinkSpec{})
	for _, principal := range []string{"Role:contractors", "User:ann", "Group:agency"} {
		equal(t, principal+" is denied", isDenied(principal), true)
	}
	equal(t, "the number of ACLs", p.status().ACLs, 5)

	setInRole("User:ann", nil)
	setInRole("User:bob", new(""))
	equal(t, "a former member is denied", isDenied("User:ann"), false)
	equal(t, "a new member is denied", isDenied("User:bob"), true)
}
