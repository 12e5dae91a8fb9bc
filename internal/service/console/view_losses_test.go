package console

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// hidingHost allows everything, except on the name "hidden".
type hidingHost struct{ Host }

func (hidingHost) Features() []string { return []string{"acls"} }

func (hidingHost) May(_ Client, _ auth.Operation, _ auth.ResourceType, name string, _ bool) bool {
	return name != "hidden"
}

func TestLossesOfHiddenTopicsStayHidden(t *testing.T) {
	c, all := &call{Console: new(Console)}, new(monitor.View)
	c.Host = hidingHost{}
	all.Nodes = []diagnose.Node{{State: "serving", Health: wire.Health{Losses: []wire.Loss{{Topic: "hidden"}, {Topic: "open"}}}}}
	var text string
	for _, p := range c.visible(all).Found {
		text += p.Sentence
	}
	if strings.Contains(text, "hidden") || !strings.Contains(text, "for open") || len(all.Nodes[0].Health.Losses) != 2 {
		t.Errorf("the user sees %q, and the shared snapshot has %v", text, all.Nodes[0].Health.Losses)
	}
}

// topicsHost allows everything on topics, and nothing else.
type topicsHost struct{ hidingHost }

func (topicsHost) May(_ Client, _ auth.Operation, resource auth.ResourceType, _ string, _ bool) bool {
	return resource == auth.Topic
}

func TestLossesOfOwnClientsNeedNoPermissionOnTheCluster(t *testing.T) {
	c, all := &call{Console: new(Console)}, new(monitor.View)
	c.Host, c.Principal.Name = topicsHost{}, "shop"
	losses := []wire.Loss{{Topic: "t", User: "shop"}, {Topic: "t", User: "payroll"}, {Reason: wire.LossAuthentication}}
	all.Nodes = []diagnose.Node{{State: "serving", Health: wire.Health{Losses: losses}}}
	var text string
	for _, p := range c.visible(all).Found {
		text += p.Sentence
	}
	if !strings.Contains(text, "shop") || strings.Contains(text, "payroll") || strings.Contains(text, "authentication") {
		t.Errorf("the user sees %q", text)
	}
}
