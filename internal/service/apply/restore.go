package apply

import (
	"encoding/json"
	"slices"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// RestoreCommands returns the shell commands that undo a revocation. ACLs that no flag can express, such as those for one
// host, go through "gregor apply".
func RestoreCommands(r admin.Revocation) (commands []string) {
	family, name := "role", r.Principal.Name
	if member, ok := admin.MemberName(r.Principal.String()); ok {
		family, name = "user", member
	}
	for _, role := range r.Roles {
		arguments := []string{"role", "add", role, name}
		if strings.HasPrefix(role, "-") || strings.HasPrefix(name, "-") {
			arguments = slices.Insert(arguments, 2, "--")
		}
		commands = append(commands, diagnose.Command(arguments...))
	}
	flags, others := flagsFor(r.ACLs)
	if len(flags) > 0 {
		commands = append(commands, diagnose.CommandFor(family+" allow", name, flags...))
	}
	if len(others) > 0 {
		commands = append(commands, applyCommand(others))
	}
	if flags, _ := flagsFor(r.Denials); len(flags) > 0 { // the others only repeat what the roles deny
		commands = append(commands, diagnose.CommandFor(family+" revoke", name, append(flags, "--deny")...))
	}
	return commands
}

// flagsFor returns the flags of "gregor user allow" for the ACLs of one principal, and the ACLs for which there are none.
func flagsFor(acls []auth.ACL) (flags []string, others []auth.ACL) {
	if len(acls) == 0 || acls[0].Principal == auth.WildcardGroup.String() {
		return nil, acls
	}
	if ofAdmin := (admin.Grant{Admin: true}).ACLs(acls[0].Principal, acls[0].Permission); len(without(ofAdmin, acls)) == 0 {
		flags, acls = []string{"--admin"}, without(acls, ofAdmin)
	}
	for _, a := range acls {
		text := formatRight(a, false)
		right, err := admin.ParseRight(text)
		isExact := err == nil && admin.Grant{Others: []admin.Right{right}}.ACLs(a.Principal, a.Permission)[0] == a
		if isExact && !strings.ContainsFunc(text, unicode.IsControl) {
			flags = append(flags, "--right", text)
		} else {
			others = append(others, a)
		}
	}
	return flags, others
}

// applyCommand returns a command that creates ACLs. It has the file on one line, as JSON, which is valid YAML.
func applyCommand(acls []auth.ACL) string {
	type item struct {
		Principal  string   `json:"principal"`
		Permission string   `json:"permission,omitempty"`
		Host       string   `json:"host,omitempty"`
		Pattern    string   `json:"pattern,omitempty"`
		Rights     []string `json:"rights"`
	}
	var items []item
	for _, a := range acls {
		g := grantOf(a)
		items = append(items, item{g.Principal, g.Permission, g.Host, g.Pattern, g.Rights})
	}
	file, _ := json.Marshal(map[string][]item{"acls": items}) // cannot fail
	return "printf %s '" + strings.ReplaceAll(string(file), "'", `'\''`) + "' | " + diagnose.Command("apply", "-f", "-", "--yes")
}
