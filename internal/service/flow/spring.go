package flow

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// One Spring service has many clients. Each retry topic has a group of its own, whose name has the topic's suffix, and the producers
// are named after the application. This file gives them the box of the main group.

var (
	retrySuffix    = regexp.MustCompile(`-(retry(-\d+){0,2}|dlt)$`)
	springProducer = regexp.MustCompile(`^(.+?)-producer-[\d*]+$`)
)

// springProgram returns the application in the id of a Spring producer, or "".
func springProgram(clientID string) string {
	if parts := springProducer.FindStringSubmatch(clientID); parts != nil {
		return parts[1]
	}
	return ""
}

// mainGroupOf returns the group whose failed records a group reads, or nil.
func (b *builder) mainGroupOf(g *diagnose.Group) *diagnose.Group {
	suffix := retrySuffix.FindString(g.Name)
	readsOthers := slices.ContainsFunc(g.Positions, func(p diagnose.Position) bool { return !strings.HasSuffix(p.Topic, suffix) })
	if suffix == "" || readsOthers {
		return nil
	}
	return b.snapshot.Group(strings.TrimSuffix(g.Name, suffix))
}

// findServices returns the groups of the Spring applications that write: the one with its name, or those whose retry topics it fills.
func (b *builder) findServices() claims {
	services, retried := claims{}, map[string]string{}
	for _, g := range b.snapshot.Groups {
		if main := b.mainGroupOf(&g); main != nil {
			for _, p := range g.Positions {
				retried[p.Topic] = main.Name
			}
		}
	}
	for _, use := range b.facts.Uses.Clients {
		switch program := springProgram(use.ClientID); {
		case program == "" || use.Access != admin.Writes:
		case b.groups[program] != "":
			services.add(use.User, program, program)
		case retried[use.Topic] != "":
			services.add(use.User, program, retried[use.Topic])
		}
	}
	return services
}
