package console_test

import (
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestRevokingAnAllowKeepsTheDeny(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	ann := stranger.LogIn("ann", "secret")
	const right = `{"principal":"User:ann","rights":["read=payroll"]`
	admin.Want("POST /v1/topics", `{"name":"payroll"}`, "200")
	admin.Want("PUT /v1/roles/reader/members/ann", "", "200")
	admin.Want("POST /v1/access/allow", right+"}", "200")
	admin.Want("POST /v1/access/deny", right+"}", "200")
	admin.Want("POST /v1/access/revoke", right+"}", "200")
	admin.Want("POST /v1/access/revoke", right+"}", "404")
	ann.Want("GET /v1/topics/payroll/records", "", "403")
	admin.Want("POST /v1/access/allow", right+`,"deny":true}`, "400")
	admin.Want("POST /v1/access/revoke", right+`,"deny":true}`, "200", "gregor user revoke ann --right read=payroll --deny")
	ann.Want("GET /v1/topics/payroll/records", "", "200")
}

func TestDeletingAUserRemovesItsPermissions(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	admin.Want("PUT /v1/roles/admin/members/ann", "", "200")
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["orders"]}`, "200")
	admin.Want("DELETE /v1/users/ann?dry_run=true", "", "200", "loses 1 ACL and the role admin")
	stranger.LogIn("ann", "secret").Want("DELETE /v1/users/ann?dry_run=true", "", "409", "your own user")
	admin.Want("DELETE /v1/users/ann", "", "200", "gregor role add admin ann", "gregor user allow ann --right read=orders")
	admin.Want("POST /v1/users", `{"name":"ann","password":"other"}`, "200")
	admin.Want("GET /v1/users/ann", "", `"roles":[]`, `"rules":[]`)
}

func TestPreviewOfAGrantNamesEachACL(t *testing.T) {
	t.Parallel()
	_, admin := apptest.StartSecureConsole(t)
	const grant = `{"principal":"User:ann","produce":["a"],"consume":["b"],"groups":["g"]}`
	admin.Want("POST /v1/access/allow?dry_run=true", grant,
		"ann may write to the topic a, create the topic a, read the topic b and be a member of the group g.")
	admin.Want("POST /v1/access/deny?dry_run=true", grant, "ann may not write to the topic a, read the topic b and")
}

func TestOnlyNewUsersNeedASuitableName(t *testing.T) {
	t.Parallel()
	_, admin := apptest.StartSecureConsole(t)
	for _, name := range []string{".", "..", "*", "Group:x", "Role:x", "User:x", " x", `x\ny`} {
		admin.Want("POST /v1/users?dry_run=true", `{"name":"`+name+`","replace":true}`, "400", "invalid user name")
	}
	admin.Want("POST /v1/users", `{"name":"CN=a.b:c"}`, "200")
}
