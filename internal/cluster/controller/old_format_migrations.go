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

// migrate returns the records that bring the metadata up to this version.
func (m *machine) migrate() []metadata.Record {
	return slices.Concat(m.keepReadersToOwnGroups(), m.compactState(), m.followMinISRFeature(nil))
}

// keepReadersToOwnGroups gives the earlier members of auth.ReaderRole ACLs for the groups that the role has let them join. The nodes
// see these ACLs and the end of the role's permission in the same image, so no consumer is refused in between.
func (m *machine) keepReadersToOwnGroups() (records []metadata.Record) {
	readers := m.image().EarlierReaders()
	if len(readers) == 0 {
		return nil
	}
	groups := m.guardedGroups()
	if len(readers)*len(groups) > maxRecords {
		return nil // the role stays as it is while allow.everyone.if.no.acl.found is set
	}
	role := metadata.Resource{Type: metadata.RoleResource, Name: auth.ReaderRole}
	for _, reader := range readers {
		for _, a := range groups {
			a.Principal, a.Host, a.Operation, a.Permission = reader.String(), "*", auth.Read, auth.Allow
			if !m.image().HasACL(&a) {
				records = append(records, &metadata.ACLRecord{ACL: a})
			}
		}
		// Authorizers notice that a member leaves and joins, but not that its value changes.
		leaves := &metadata.ConfigRecord{Resource: role, Key: reader.String()}
		joins := &metadata.ConfigRecord{Resource: role, Key: reader.String(), Value: new(metadata.KeepsToOwnGroups)}
		records = append(records, leaves, joins)
	}
	m.logDecision("gave the members of the role reader ACLs for their groups", "members", len(readers))
	return records
}

// readerValue returns the value that a client's request gives a member of auth.ReaderRole. Only a migration changes it later.
func readerValue(members *metadata.Configs, key string) *string {
	if value, isMember := members.Get(key); isMember {
		return &value
	}
	return new(metadata.KeepsToOwnGroups)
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
