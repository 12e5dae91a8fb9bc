package cli

import (
	"testing"

	"github.com/gregorhq/gregor/internal/app/host"
)

func TestUserCommandsTakeARole(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.start()
	const admin, why = host.AdminUser, "user why ann read tot"
	g.do("role create team", "role add team ann")
	g.want(admin, "user allow Role:team --consume *", 0, "for role team")
	g.want(admin, why, 0, "allowed;")
	g.want(admin, "user deny Role:team --consume tot", 0, "for role team")
	g.want(admin, why, 0, "denied;")
	g.want(admin, "user revoke Role:team --consume tot --deny", 0, "removed 1 rule for role team")
	g.want(admin, why, 0, "allowed;")
	g.want(admin, "user revoke Role:team --all", 0, "gregor role allow team")
	g.want(admin, why, 0, "denied;")

	// A user can have such a name, and the commands that are printed for that user must not change the role.
	g.do("user allow User:Role:team --consume tot")
	g.want(admin, why, 0, "denied;")
	g.want(admin, "user revoke User:Role:team --all", 0, "gregor user allow User:Role:team")
}
