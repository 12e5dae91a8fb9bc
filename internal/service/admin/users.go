package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// User is a user that can log in with a password.
type User struct {
	User       string   `json:"user"`
	Mechanisms []string `json:"mechanisms"`
}

// PasswordIterations is the SCRAM iteration count for passwords. It is the highest count that brokers accept.
const PasswordIterations = 16384

var scramMechanisms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}

// Users returns all users, sorted by name.
func (c *AccessClient) Users(ctx context.Context) ([]User, error) {
	described, err := c.admin.DescribeUserSCRAMs(ctx)
	if err != nil {
		return nil, Explain(err, "")
	}
	users := []User{}
	for _, d := range described.Sorted() {
		if d.Err != nil && !errors.Is(d.Err, kerr.ResourceNotFound) {
			return nil, fmt.Errorf("user %q: %w", d.User, Explain(d.Err, d.ErrMessage))
		}
		users = append(users, userOf(d))
	}
	return users, nil
}

func userOf(d kadm.DescribedUserSCRAM) User {
	u := User{User: d.User, Mechanisms: []string{}}
	for _, info := range d.CredInfos {
		u.Mechanisms = append(u.Mechanisms, info.Mechanism.String())
	}
	return u
}

// user returns one user. It fails with a NotFoundError if the user does not exist.
func (c *AccessClient) user(ctx context.Context, name string) (kadm.DescribedUserSCRAM, error) {
	described, err := c.admin.DescribeUserSCRAMs(ctx, name)
	if err != nil {
		return kadm.DescribedUserSCRAM{}, Explain(err, "")
	}
	d := described[name]
	if !errors.Is(d.Err, kerr.ResourceNotFound) {
		return d, Explain(d.Err, d.ErrMessage)
	}
	missing := &NotFoundError{Kind: "user", Name: name}
	known, _ := c.Users(ctx)
	for _, u := range known {
		missing.Known = append(missing.Known, u.User)
	}
	return d, missing
}

// CheckUserName returns an error unless a name suits a new user. Brokers accept more names, and existing users keep theirs.
func CheckUserName(name string) error {
	var reason string
	switch kind, _, hasKind := strings.Cut(name, ":"); {
	case name == "":
		reason = "it is empty"
	case name == "." || name == "..":
		reason = "it cannot be a part of a URL or a path"
	case name == "*":
		reason = "in ACLs, it stands for all users"
	case hasKind && slices.Contains([]string{auth.Anonymous.Type, auth.GroupType, auth.RoleType}, kind):
		reason = fmt.Sprintf("in ACLs, %s: says what kind of name follows", kind)
	case name != strings.TrimSpace(name) || strings.ContainsFunc(name, unicode.IsControl):
		reason = "it has a control character, or starts or ends with a space"
	default:
		return nil
	}
	return fmt.Errorf("invalid user name %q: %s; choose another name", name, reason)
}

// CreateUser creates a user that can log in with any mechanism. If the user already exists, CreateUser changes the
// password if replace is set, and fails otherwise. On Gregor, a new password revokes the user's delegation tokens.
func (c *AccessClient) CreateUser(ctx context.Context, name, password string, replace bool) error {
	_, err := c.user(ctx, name)
	var missing *NotFoundError
	if err == nil && !replace {
		return withCode(ErrExists, "user %q already exists", name)
	} else if err != nil && !errors.As(err, &missing) {
		return err
	}
	if missing != nil {
		if err := CheckUserName(name); err != nil {
			return err
		}
	}
	var upserts []kadm.UpsertSCRAM
	for _, m := range scramMechanisms {
		upserts = append(upserts, kadm.UpsertSCRAM{User: name, Mechanism: m, Iterations: PasswordIterations, Password: password})
	}
	// One request comes first, because a caller that changes its own password may not get to send a second.
	if err := c.upsert(ctx, upserts...); !errors.Is(err, kerr.DuplicateResource) {
		return err
	}
	for _, one := range upserts { // Kafka rejects a request that lists a user twice
		if err := c.upsert(ctx, one); err != nil {
			return err
		}
	}
	return nil
}

// upsert sets credentials of one user.
func (c *AccessClient) upsert(ctx context.Context, upserts ...kadm.UpsertSCRAM) error {
	altered, err := c.admin.AlterUserSCRAMs(ctx, nil, slices.Clone(upserts)) // it adds salts, and rejects them in a second call
	if err != nil {
		return Explain(err, "")
	}
	if a := altered[upserts[0].User]; a.Err != nil {
		return fmt.Errorf("user %q: %w", upserts[0].User, Explain(a.Err, a.ErrMessage))
	}
	return nil
}

// ErrOwnUser is the error for a caller that would lose its permissions halfway through its own deletion.
var ErrOwnUser = errors.New("you cannot delete your own user: run this as another admin")

// PlanDeletion returns the argument for DeleteUser, and changes nothing. It fails with a NotFoundError if the user has
// neither a password nor a permission.
func (c *AccessClient) PlanDeletion(ctx context.Context, name string) (Revocation, error) {
	r, err := c.PermissionsOfUser(ctx, name)
	if err != nil {
		return r, err
	}
	if r.IsEmpty() {
		_, err := c.user(ctx, name)
		return r, err
	}
	caller, err := c.WhoAmI(ctx)
	if errors.Is(err, ErrNoWhoAmI) {
		return r, nil
	}
	if err == nil && caller.Principal == r.Principal.String() && name != auth.AdminUser {
		return r, ErrOwnUser
	}
	return r, err
}

// DeleteUser removes a user's permissions, and then the password, if there is one. In this order, a failure leaves nothing
// for a later user of that name.
func (c *AccessClient) DeleteUser(ctx context.Context, r Revocation) error {
	if err := c.Revoke(ctx, r); err != nil {
		return err
	}
	name := r.Principal.Name
	d, err := c.user(ctx, name)
	if errors.Is(err, ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	for _, info := range d.CredInfos {
		altered, err := c.admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: name, Mechanism: info.Mechanism}}, nil)
		if err != nil {
			return Explain(err, "")
		}
		if a := altered[name]; a.Err != nil {
			return fmt.Errorf("user %q: %w", name, Explain(a.Err, a.ErrMessage))
		}
	}
	return nil
}

// EndTokens expires the delegation tokens that a user owns, created or can renew, because the user knows the
// passwords of those tokens.
func (c *AccessClient) EndTokens(ctx context.Context, user string) error {
	tokens, err := c.admin.DescribeDelegationTokens(ctx, kadm.Principal{Type: auth.Anonymous.Type, Name: user})
	if err != nil {
		return Explain(err, "")
	}
	for _, t := range tokens {
		_, err := c.admin.ExpireDelegationToken(ctx, t.HMAC, -time.Millisecond)
		if err != nil && !errors.Is(err, kerr.DelegationTokenExpired) && !errors.Is(err, kerr.DelegationTokenNotFound) {
			return Explain(err, "")
		}
	}
	return nil
}
