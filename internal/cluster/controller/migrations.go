package controller

import (
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// migrationInterval is how often the controller looks for what an older version or another cluster has left.
const migrationInterval = 5 * time.Second

// migrate returns the records that bring the metadata up to this version. It also runs right after each registration, so a
// new cluster has migrated before it serves its first client.
func (m *machine) migrate() []metadata.Record {
	return slices.Concat(m.keepReadersToOwnGroups(), m.compactState())
}

// isDue reports whether a migration has not run, and all nodes know it.
func (m *machine) isDue(migration metadata.Migration) bool {
	hasBrokers := false
	m.image().Brokers(func(*metadata.Broker) bool {
		hasBrokers = true
		return false
	})
	return hasBrokers && !m.image().HasMigrated(migration) && m.checkLevel(string(migration), 0, upgrade) == nil
}

// keepReadersToOwnGroups gives the members of auth.ReaderRole ACLs for the groups that the role has let them join. The nodes
// see these ACLs and the end of the role's permission in the same image, so no consumer is refused in between.
func (m *machine) keepReadersToOwnGroups() (records []metadata.Record) {
	if !m.isDue(metadata.ReadersKeepToOwnGroups) {
		return nil
	}
	var readers []auth.Principal
	for key := range m.image().Configs(metadata.RoleResource, auth.ReaderRole).All {
		if member, err := auth.ParsePrincipal(key); err == nil {
			readers = append(readers, member)
		}
	}
	groups := m.guardedGroups()
	if len(readers)*len(groups) > maxRecords {
		return nil // the role stays as it is while allow.everyone.if.no.acl.found is set
	}
	for _, reader := range readers {
		for _, a := range groups {
			a.Principal, a.Host, a.Operation, a.Permission = reader.String(), "*", auth.Read, auth.Allow
			if !m.image().HasACL(&a) {
				records = append(records, &metadata.ACLRecord{ACL: a})
			}
		}
	}
	if len(readers) > 0 {
		m.logDecision("gave the members of the role reader ACLs for their groups", "members", len(readers))
	}
	return append(records, metadata.ReadersKeepToOwnGroups.Record())
}

// guardedGroups returns the patterns of the groups that a client can join only with an ACL. With allow.everyone.if.no.acl.found,
// an ACL for all groups would close the open ones to every other client.
func (m *machine) guardedGroups() (patterns []auth.ACL) {
	all := auth.ACL{Type: auth.Group, Pattern: auth.Literal, Name: "*"}
	isOpen := m.options.Configs.Default(m.image(), metadata.BrokerResource, "", "allow.everyone.if.no.acl.found")
	if !strings.EqualFold(strings.TrimSpace(isOpen), "true") {
		return []auth.ACL{all}
	}
	m.image().ACLs(func(a *auth.ACL) bool {
		if a.Type == auth.Group {
			patterns = append(patterns, auth.ACL{Type: auth.Group, Pattern: a.Pattern, Name: a.Name})
		}
		return true
	})
	if slices.Contains(patterns, all) {
		return []auth.ACL{all}
	}
	return slices.Compact(patterns)
}
