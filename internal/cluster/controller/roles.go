package controller

import (
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// A role is stored in the metadata as a config resource whose keys are the role's members (see metadata.RoleResource).
// Roles are therefore changed by the same requests as configs, and maxConfigs limits how many members a role can have.

const (
	maxRoles    = 1000
	maxRoleName = 200
)

// checkRole returns an error if the role cannot be created or changed.
func (m *machine) checkRole(name string) *kafka.Error {
	if name == "" || len(name) > maxRoleName || strings.ContainsAny(name, ":*\x00") {
		return kafka.Errorf(kafka.InvalidRequest,
			"invalid role name %q: use up to %d bytes, with no ':' or '*'", name, maxRoleName)
	}
	if m.image().Configs(metadata.RoleResource, name).Len() > 0 {
		return nil
	}
	count := 0
	m.image().ConfiguredResources(metadata.RoleResource, func(string, *metadata.Configs) bool {
		count++
		return true
	})
	if count >= maxRoles {
		return kafka.Errorf(kafka.PolicyViolation, "the cluster already has %d roles, which is the limit; delete some of them", maxRoles)
	}
	return nil
}

// checkBuiltIn returns an error if an ACL is for a built-in role.
func checkBuiltIn(a *auth.ACL) *kafka.Error {
	p, err := auth.ParsePrincipal(a.Principal)
	if err == nil && p.Type == auth.RoleType && auth.BuiltInRoles[p.Name] != nil {
		return kafka.Errorf(kafka.InvalidRequest, "role %s is built in and cannot be changed; create a new role", p.Name)
	}
	return nil
}
