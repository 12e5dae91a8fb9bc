package console

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/apply"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const userPrefix, rolePrefix = "User:", auth.RoleType + ":"

var verbs = map[auth.Operation]string{auth.AllOperations: "do everything with", auth.Write: "write to",
	auth.Describe: "see", auth.Alter: "change", auth.DescribeConfigs: "see the configs of",
	auth.AlterConfigs: "change the configs of", auth.ClusterAction: "act as a node of",
	auth.IdempotentWrite: "write idempotently to"}

// rightText describes a right, such as "read the topic orders".
func rightText(r admin.Right) string {
	verb, noun := cmp.Or(verbs[r.Operation], strings.ToLower(r.Operation.String())), strings.ToLower(r.Resource.String())
	switch {
	case r.Resource == auth.Cluster && r.Operation == auth.Create:
		return "create any topic"
	case r.Resource == auth.Cluster:
		return verb + " the cluster"
	case r.Resource == auth.TransactionalID:
		noun = "transactional id"
	case r.Resource == auth.Group && r.Operation == auth.Read:
		verb = "be a member of"
	}
	if prefix, ok := strings.CutSuffix(r.Name, "*"); r.Name == "*" {
		return verb + " any " + noun
	} else if ok {
		return verb + " any " + noun + " that starts with " + prefix
	}
	return verb + " the " + noun + " " + r.Name
}

func rightOf(a *auth.ACL) admin.Right {
	right := admin.Right{Operation: a.Operation, Resource: a.Type, Name: a.Name}
	if a.Pattern == auth.Prefixed {
		right.Name += "*"
	}
	return right
}

func ruleOf(a *auth.ACL) Rule {
	right := rightOf(a)
	r := Rule{a.Principal, "allow", right.String(), a.Host, "may " + rightText(right),
		slices.Contains(auth.BuiltInRoles[strings.TrimPrefix(a.Principal, rolePrefix)], *a)}
	if a.Permission != auth.Allow {
		r.Permission, r.Sentence = "deny", "may not "+rightText(right)
	}
	if a.Host != "*" {
		r.Sentence += " from " + a.Host
	}
	return r
}

func (r *Rule) name() string {
	return strings.Join([]string{r.Principal, r.Right, r.Permission, r.Host}, " ")
}

// grantOf returns the grant that gives a principal a right.
func grantOf(principal string, r admin.Right) *Grant {
	g := &Grant{Principal: principal}
	switch {
	case r.Resource == auth.Topic && r.Operation == auth.Read:
		g.Consume = []string{r.Name}
	case r.Resource == auth.Topic && r.Operation == auth.Write:
		g.Produce = []string{r.Name}
	case r.Resource == auth.Group && r.Operation == auth.Read:
		g.Groups = []string{r.Name}
	default:
		g.Rights = []string{r.String()}
	}
	return g
}

// grantCommand returns the CLI command that allows, denies or revokes a grant, or "" if the CLI cannot express it.
func grantCommand(verb string, g *Grant) string {
	kind, name, _ := strings.Cut(g.Principal, ":")
	if member, ok := admin.MemberName(g.Principal); ok {
		kind, name = auth.Anonymous.Type, member
	}
	if kind+":" != userPrefix && (kind+":" != rolePrefix || verb == "deny") || strings.HasPrefix(name, "-") ||
		slices.ContainsFunc(g.Rights, func(right string) bool { return strings.HasPrefix(right, "all=") }) {
		return ""
	}
	arguments := []string{strings.ToLower(kind), verb, name}
	for i, names := range [][]string{g.Produce, g.Consume, g.Groups, g.Rights} {
		for _, name := range names {
			arguments = append(arguments, []string{"--produce", "--consume", "--group", "--right"}[i], name)
		}
	}
	if g.Deny {
		arguments = append(arguments, "--deny")
	}
	return diagnose.Command(arguments...)
}

// parseRight is like admin.ParseRight, but also accepts the operation "all", which ACLs can have.
func parseRight(field, text string) (r admin.Right, err error) {
	if resource, all := strings.CutPrefix(text, "all="); all {
		r.Operation = auth.AllOperations
		r.Resource, r.Name, err = admin.ParseResource(resource)
	} else {
		r, err = admin.ParseRight(text)
	}
	if err == nil && r.Name == "" {
		err = fmt.Errorf("invalid right %q: it names no resource", text)
	}
	if err != nil {
		return r, invalid(field, "%v", err)
	}
	return r, nil
}

// rules holds the ACLs and the roles of a cluster.
type rules struct {
	acls   []auth.ACL
	roles  []admin.Role
	checks bool // the cluster has an authorizer
}

// rules reads the ACLs and the roles. A cluster may lack either.
func (c *call) rules() (*admin.Client, *rules, error) {
	if err := c.needCluster(auth.Describe); err != nil {
		return nil, nil, err
	}
	brokers, err := c.connect()
	if err != nil {
		return nil, nil, err
	}
	r := &rules{}
	if r.acls, err = brokers.Access.ACLs(c.ctx, auth.AnyResource); errors.Is(err, kerr.SecurityDisabled) {
		return brokers, r, nil
	} else if r.checks = true; err == nil && c.Host != nil {
		r.roles, err = brokers.Access.Roles(c.ctx)
	}
	for _, role := range r.roles {
		r.acls = append(r.acls, auth.BuiltInRoles[role.Role]...)
	}
	return brokers, r, err
}

// where returns the ACLs that f selects, sorted.
func (r *rules) where(f func(*auth.ACL) bool) []Rule {
	all := convert(keep(r.acls, f), ruleOf)
	slices.SortStableFunc(all, func(a, b Rule) int { return cmp.Compare(a.name(), b.name()) })
	return all
}

func covers(a *auth.ACL, resource auth.ResourceType, name string) bool {
	return a.Type == resource && (a.Name == name || a.Pattern == auth.Prefixed && strings.HasPrefix(name, a.Name) ||
		a.Pattern == auth.Literal && a.Name == "*")
}

// newUser returns a user or a group without roles and rules. name is as for admin.ParseMember.
func newUser(name string) *User {
	return &User{Name: name, Principal: admin.ParseMember(name).String(), Roles: []string{}, Rules: []Rule{}}
}

// allUsers returns the users and the groups by User.Name.
func (c *call) allUsers() (map[string]*User, error) {
	brokers, rules, err := c.rules()
	if err != nil {
		return nil, err
	}
	users := map[string]*User{}
	user := func(name string) *User {
		if users[name] == nil {
			users[name] = newUser(name)
		}
		return users[name]
	}
	withPassword, err := brokers.Access.Users(c.ctx)
	for _, u := range withPassword {
		user(admin.UserMember(u.User)).Password = true
	}
	if c.offers("acls") {
		for _, name := range c.Host.SuperUsers() {
			user(admin.UserMember(name)).Super = true
		}
	}
	for _, role := range rules.roles {
		for _, name := range role.Members {
			user(name).Roles = append(user(name).Roles, role.Role)
		}
	}
	for _, rule := range rules.where(func(*auth.ACL) bool { return true }) {
		if name, ok := admin.MemberName(rule.Principal); ok {
			user(name).Rules = append(user(name).Rules, rule)
		}
	}
	return users, err
}

func (c *call) users() (List[User], error) {
	users, err := c.allUsers()
	if err != nil {
		return List[User]{}, err
	}
	return page(c, convert(slices.Collect(maps.Values(users)), func(u **User) User { return **u }),
		ordering[User]{func(u *User) string { return u.Name }, "name", map[string]func(*User) float64{"name": nil}})
}

// denials returns what the cluster has denied a user in the last day. The call must be connected.
func (c *call) denials(user auth.Principal) ([]admin.Need, error) {
	if !c.offers("acls") || user.Type == auth.GroupType {
		return nil, nil
	}
	if !c.may(auth.DescribeConfigs, auth.Cluster, auth.ClusterName) {
		c.notChecked.Add(diagnose.PartDenials, "that needs the permission DescribeConfigs on the cluster")
		return nil, nil
	}
	needs, silent, err := admin.New(c.kafka, timeout).Access.Needs(c.ctx, user.Name, time.Now().Add(-24*time.Hour))
	if len(silent) > 0 {
		c.notChecked.Add(diagnose.PartDenials, diagnose.NodesDoNotAnswer(silent))
	}
	return needs, err
}

func (c *call) user() (UserDetail, error) {
	name := c.r.PathValue("user")
	users, err := c.allUsers()
	if err != nil {
		return UserDetail{}, err
	}
	needs, err := c.denials(admin.ParseMember(name))
	if err != nil {
		return UserDetail{}, err
	}
	isGroup := admin.ParseMember(name).Type == auth.GroupType // only the provider knows which groups exist
	if users[name] == nil && len(needs) == 0 && !isGroup {    // users with a certificate or token may appear only in denied requests
		return UserDetail{}, &admin.NotFoundError{Kind: "user", Name: name, Known: slices.Collect(maps.Keys(users))}
	}
	// The resource names come from the client whose requests were denied, so they cannot be trusted. Leave out names
	// that end in *, which a grant would treat as prefixes.
	needs = slices.DeleteFunc(needs, func(n admin.Need) bool { return strings.HasSuffix(n.Name, "*") })
	return UserDetail{User: *cmp.Or(users[name], newUser(name)),
		Denials: convert(needs, func(n *admin.Need) Denial {
			return Denial{n.Right().String(), rightText(n.Right()), n.Times, n.Last.UTC()}
		})}, nil
}

func (c *call) createUser(u *NewUser) (result CreatedUser, err error) {
	if u.Name == "" {
		return result, invalid("name", "missing name")
	} else if err := c.needCluster(auth.Alter); err != nil {
		return result, err
	}
	users, err := c.allUsers()
	if err != nil {
		return result, err
	}
	result = CreatedUser{Files: map[string]string{}, Change: c.change(diagnose.Command("user", "create", u.Name),
		"%s can log in with a password.", u.Name)}
	known := users[admin.UserMember(u.Name)]
	exists := known != nil && known.Password
	if err := admin.CheckUserName(u.Name); err != nil && !exists {
		return result, invalid("name", "%v", err)
	}
	if exists && !u.Replace {
		e := conflict("user_exists", "choose another name, or replace the password", "user %q already exists", u.Name)
		e.Field = "name"
		return result, e
	} else if u.Replace {
		result.Command += " --replace"
		result.warn("Programs that use the old password are disconnected, and the user's delegation tokens are revoked.")
	} else if known != nil && len(known.Roles)+len(known.Rules) > 0 {
		result.warn("ACLs or roles already name %s, and apply to the new user.", u.Name)
	}
	if c.dryRun {
		return result, nil
	}
	result.Password = cmp.Or(u.Password, rand.Text())
	if c.Host != nil {
		settings := kit.Connection{Bootstrap: []string{c.Bootstrap},
			SASL: &kit.SASL{Mechanism: "SCRAM-SHA-512", User: u.Name, Password: result.Password}}
		used, authority := c.Host.TLS()
		if authority != "" {
			settings.TLS, result.Files["ca.pem"] = &kit.TLS{CA: "ca.pem"}, authority
		} else if used {
			settings.TLS = &kit.TLS{}
		}
		maps.Copy(result.Files, settings.SettingsFiles())
	}
	err = admin.New(c.kafka, timeout).Access.CreateUser(c.ctx, u.Name, result.Password, u.Replace)
	if err == nil && c.KeepSession != nil && c.Principal.String() == userPrefix+u.Name {
		c.KeepSession()
	}
	return result, err
}

// alter makes a change that needs the Alter permission on the cluster. It is meant for changes that do not affect the
// console's snapshot of the cluster.
func (c *call) alter(result Change, change func(*admin.Client) error) (Change, error) {
	if err := c.needCluster(auth.Alter); err != nil || c.dryRun {
		return result, err
	}
	brokers, err := c.connect()
	if err != nil {
		return result, err
	}
	return result, change(brokers)
}

func (c *call) deleteUser() (Change, error) {
	name := c.r.PathValue("user")
	if user := admin.ParseMember(name); user.Type != auth.GroupType {
		name = user.Name
	}
	if err := c.needCluster(auth.Alter); err != nil {
		return Change{}, err
	}
	brokers, err := c.connect()
	if err != nil {
		return Change{}, err
	}
	r, err := brokers.Access.PlanDeletion(c.ctx, name)
	if errors.Is(err, admin.ErrOwnUser) {
		return Change{}, conflict("own_user", "log in as another admin", "you cannot delete your own user")
	} else if err != nil {
		return Change{}, err
	}
	result := c.change(diagnose.Command("user", "delete", name), "%s can no longer log in with a password, and is disconnected.", name)
	if !r.IsEmpty() {
		result.Effect += " The user loses " + r.Summary("ACL") + "."
		result.Undo = strings.Join(apply.RestoreCommands(r), " && ")
	}
	if c.Principal == r.Principal {
		result.warn("This is your own user.")
	}
	if c.dryRun {
		return result, nil
	}
	return result, brokers.Access.DeleteUser(c.ctx, r)
}

func (c *call) roles() (List[Role], error) {
	_, rules, err := c.rules()
	if err != nil {
		return List[Role]{}, err
	}
	return page(c, convert(rules.roles, func(r *admin.Role) Role {
		return Role{r.Role, r.BuiltIn, r.Members,
			rules.where(func(a *auth.ACL) bool { return a.Principal == rolePrefix+r.Role })}
	}), ordering[Role]{func(r *Role) string { return r.Name }, "name", map[string]func(*Role) float64{"name": nil}})
}

func (c *call) createRole(r *NewRole) (Change, error) {
	_, rules, err := c.rules()
	switch {
	case err != nil:
		return Change{}, err
	case r.Name == "":
		return Change{}, invalid("name", "missing name")
	case slices.ContainsFunc(rules.roles, func(other admin.Role) bool { return other.Role == r.Name }):
		return Change{}, conflict("role_exists", "choose another name", "role %q already exists", r.Name)
	}
	result := c.change(diagnose.Command("role", "create", r.Name), "The role %s has no rights or members yet.", r.Name)
	return c.alter(result, func(brokers *admin.Client) error { return brokers.Access.CreateRole(c.ctx, r.Name) })
}

func (c *call) deleteRole() (Change, error) {
	name := c.r.PathValue("role")
	if auth.BuiltInRoles[name] != nil {
		return Change{}, conflict("role_built_in", "remove its members instead", "role %q is built in", name)
	}
	return c.alter(c.change(diagnose.Command("role", "delete", name), "The members of %s lose its rights.", name),
		func(brokers *admin.Client) error { return brokers.Access.DeleteRole(c.ctx, name) })
}

func (c *call) changeMember() (Change, error) {
	role, user, add := c.r.PathValue("role"), c.r.PathValue("user"), c.r.Method == http.MethodPut
	result := c.change(diagnose.Command("role", "add", role, user), "%s gets the rights of the role %s.", user, role)
	if !add {
		result = c.change(diagnose.Command("role", "remove", role, user), "%s loses the rights of the role %s.", user, role)
	}
	return c.alter(result, func(brokers *admin.Client) error {
		return brokers.Access.ChangeMembers(c.ctx, role, []string{user}, add)
	})
}

func (c *call) acls() (List[Rule], error) {
	_, rules, err := c.rules()
	if err != nil {
		return List[Rule]{}, err
	}
	topic := c.parameter("topic")
	return page(c, rules.where(func(a *auth.ACL) bool { return topic == "" || covers(a, auth.Topic, topic) }),
		ordering[Rule]{(*Rule).name, "principal", map[string]func(*Rule) float64{"principal": nil}})
}

func (g *Grant) parse() (parsed admin.Grant, err error) {
	if p, err := auth.ParsePrincipal(g.Principal); err != nil || p.Name == "" {
		return parsed, invalid("principal", "invalid principal %q: use User:NAME, Group:NAME or Role:NAME", g.Principal)
	}
	parsed = admin.Grant{Produce: g.Produce, Consume: g.Consume, Groups: g.Groups}
	for i, names := range [][]string{g.Produce, g.Consume, g.Groups, g.Rights} {
		for _, name := range names {
			r, err := parseRight("rights", []string{"write=topic:", "read=topic:", "read=group:", ""}[i]+name)
			if err != nil {
				return parsed, err
			} else if i == 3 {
				parsed.Others = append(parsed.Others, r)
			}
		}
	}
	if len(parsed.ACLs(g.Principal, auth.Allow)) == 0 { // to the brokers, revoking an empty grant would mean revoking everything
		return parsed, invalid("rights", "missing rights: name at least one topic, consumer group or other right")
	}
	return parsed, nil
}

// allOf is like diagnose.Names, but leaves nothing out.
func allOf(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " and " + words[last]
}

// grant allows, denies or revokes rights, depending on the last element of the URL path.
func (c *call) grant(g *Grant) (Change, error) {
	parsed, err := g.parse()
	if err != nil {
		return Change{}, err
	}
	verb := path.Base(c.r.URL.Path)
	if g.Principal == auth.WildcardGroup.String() && verb != "revoke" {
		return Change{}, invalid("principal", "%v", admin.ErrWildcardGroup)
	}
	if g.Deny && verb != "revoke" {
		return Change{}, invalid("deny", "deny applies only to /v1/access/revoke")
	}
	effect := map[string]string{"allow": "%s may %s.", "deny": "%s may not %s, whatever else allows it.",
		"revoke": "The ACLs that allow %s to %s are deleted."}[verb]
	if g.Deny {
		effect = "The ACLs that forbid %s to %s are deleted. Other ACLs may then allow it."
	}
	permission := auth.Allow
	if g.Deny || verb == "deny" {
		permission = auth.Deny
	}
	words := convert(parsed.ACLs(g.Principal, permission), func(a *auth.ACL) string { return rightText(rightOf(a)) })
	result := c.change(grantCommand(verb, g), effect, strings.TrimPrefix(g.Principal, userPrefix), allOf(words))
	return c.alter(result, func(brokers *admin.Client) (err error) {
		switch verb {
		case "allow", "deny":
			_, err = brokers.Access.GrantACLs(c.ctx, g.Principal, parsed, permission)
		default:
			var deleted int
			if deleted, err = brokers.Access.RevokeACLs(c.ctx, g.Principal, parsed, permission); err == nil && deleted == 0 {
				return &Error{Status: http.StatusNotFound, Code: "not_found", Message: g.Principal + " has no such ACL"}
			}
		}
		return err
	})
}

func (c *call) explainAccess() (e Explanation, err error) {
	name := c.parameter("user")
	right, err := parseRight("right", c.parameter("right"))
	if name == "" {
		return e, invalid("user", "missing user")
	} else if err != nil {
		return e, err
	}
	brokers, rules, err := c.rules()
	if err != nil || !rules.checks {
		return Explanation{Allowed: true, Rules: []Rule{}, Sentence: fmt.Sprintf(
			"%s may %s, because the cluster does not check permissions.", name, rightText(right))}, err
	}
	subject, err := admin.Subject(name, c.r.URL.Query()["member_of"])
	if err != nil {
		return e, invalid("member_of", "%v", err)
	}
	if subject.Groups == "" && subject.Principal == c.Principal {
		subject.Groups = c.Groups
	}
	decision, err := brokers.Access.Decide(c.ctx, subject, right.Operation, right.Resource, right.Name)
	if err != nil {
		return e, err
	}
	e.Rules = rules.where(func(a *auth.ACL) bool { return decision.Includes(a) })
	user := Client{Principal: subject.Principal, Groups: subject.Groups}
	e.Allowed = decision.Allowed || c.Host != nil && c.Host.May(user, right.Operation, right.Resource, right.Name, true)
	e.conclude(name, right, decision)
	if len(decision.OtherGroups) > 0 && subject.Groups == "" {
		e.Sentence += " This leaves out the ACLs for groups: " + diagnose.Names(decision.OtherGroups) + "."
	}
	return e, nil
}

// conclude sets the sentence that explains the decision and, if access is denied, the command that would allow it.
// The decision is that of the ACLs and roles alone.
func (e *Explanation) conclude(user string, right admin.Right, decision *admin.Decision) {
	deciding := func(permission string) int {
		return slices.IndexFunc(e.Rules, func(r Rule) bool {
			has, _ := parseRight("", r.Right)
			return r.Permission == permission && r.Host == "*" && (has.Operation == auth.AllOperations ||
				has.Operation == right.Operation || permission == "allow" && has.Operation.Implies(right.Operation))
		})
	}
	switch allow, deny := deciding("allow"), deciding("deny"); {
	case decision.Allowed && allow >= 0:
		e.Sentence = fmt.Sprintf("%s may %s, because %s %s.", user, rightText(right), e.Rules[allow].Principal,
			e.Rules[allow].Sentence)
	case decision.Allowed:
		e.Sentence = fmt.Sprintf("%s may %s, because %s.", user, rightText(right), decision.Note)
	case e.Allowed:
		e.Sentence = fmt.Sprintf("%s may %s without an ACL, because of super.users, allow.everyone.if.no.acl.found "+
			"or authorizer.mode.", user, rightText(right))
	case deny >= 0:
		r := e.Rules[deny]
		e.Sentence = fmt.Sprintf("%s may not %s, because an ACL says that %s %s.", user, rightText(right), r.Principal,
			r.Sentence)
		e.Command = grantCommand("revoke", &Grant{Principal: r.Principal, Rights: []string{r.Right}, Deny: true})
	default:
		e.Sentence = fmt.Sprintf("%s may not %s, because no ACL allows it for every host.", user, rightText(right))
		if !slices.ContainsFunc(e.Rules, func(r Rule) bool { return r.Host != "*" }) {
			e.Sentence = fmt.Sprintf("%s may not %s, because no ACL allows it.", user, rightText(right))
		}
		if decision.Note != "" {
			e.Sentence = fmt.Sprintf("%s may not %s, because %s.", user, rightText(right), decision.Note)
		}
		e.Grant = grantOf(admin.ParseMember(user).String(), right)
		e.Command = grantCommand("allow", e.Grant)
	}
}
