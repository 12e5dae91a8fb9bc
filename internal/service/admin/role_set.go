package admin

import (
	"context"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// SetRole adds and removes members atomically, whatever the role has now. If exists is set, it creates the role if
// necessary. Otherwise, the role ends with its last member. The role's ACLs stay.
func (c *AccessClient) SetRole(ctx context.Context, name string, exists bool, add, remove []string) error {
	changes := []ConfigChange{{Key: kafka.RoleExists}}
	if exists && auth.BuiltInRoles[name] == nil {
		changes[0].Value = new("true")
	}
	for _, user := range add {
		changes = append(changes, ConfigChange{ParseMember(user).String(), new("")})
	}
	for _, user := range remove {
		changes = append(changes, ConfigChange{Key: ParseMember(user).String()})
	}
	return c.configs.AlterConfigs(ctx, roleResource(name), changes, false)
}
