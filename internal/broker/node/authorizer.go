package node

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// standardAuthorizer is Kafka's authorizer, which stores ACLs in the cluster's metadata.
const standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// authorizer keeps an auth.Authorizer up to date with the metadata.
type authorizer struct {
	config  auth.Config
	image   func() *metadata.Image
	current atomic.Pointer[auth.Authorizer]
	mu      sync.Mutex // guards config, and is held while the authorizer's ACLs are updated
}

// CheckAuthorizer returns the error that Open gives for the settings of the authorizer.
func CheckAuthorizer(l config.Layers) error {
	_, err := newAuthorizer(l, nil)
	return err
}

// newAuthorizer returns a function that returns the configured authorizer with the current ACLs. The returned function
// is nil if authorization is disabled. The ACLs come from the committed metadata, even if this node has not yet applied
// that metadata to its replicas, so revoking a permission takes effect immediately.
func newAuthorizer(l config.Layers, image func() *metadata.Image) (func() *auth.Authorizer, error) {
	switch class := l.String("authorizer.class.name"); class {
	case standardAuthorizer:
	case "":
		for _, key := range []string{"super.users", "allow.everyone.if.no.acl.found"} {
			if l.Values(config.BrokerKey(key), false)[0].Source != config.FromDefault {
				return nil, fmt.Errorf("%s has no effect without an authorizer: set authorizer.class.name=%s", key, standardAuthorizer)
			}
		}
		return nil, nil
	default:
		return nil, fmt.Errorf("authorizer.class.name=%s is not supported: set authorizer.class.name=%s, and grant its rights with ACLs", class, standardAuthorizer)
	}
	superUsers, err := auth.ParseSuperUsers(l.String("super.users"))
	if err != nil {
		return nil, fmt.Errorf("super.users: %w", err)
	}
	a := &authorizer{config: auth.Config{SuperUsers: superUsers, AllowIfNoACL: l.Bool("allow.everyone.if.no.acl.found"),
		AuditTopic: l.String("audit.topic")}, image: image}
	a.config.IsSinkGroup = func(group string) bool { return image().IsSinkGroup(group) }
	return a.get, nil
}

// get applies any ACL changes made since the last call and returns the authorizer.
func (a *authorizer) get() *auth.Authorizer {
	if c := a.current.Load(); c != nil && c.Version() == a.image().ACLVersion() {
		return c
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	image, c := a.image(), a.current.Load()
	readersJoinAnyGroup := len(image.EarlierReaders()) > 0
	if c != nil && readersJoinAnyGroup == a.config.ReadersJoinAnyGroup {
		if c.Version() == image.ACLVersion() {
			return c
		}
		if changes, ok := image.ACLChanges(c.Version()); ok {
			c.Apply(changes, image.ACLVersion())
			return c
		}
	}
	changes := make([]auth.Change, 0, image.ACLCount())
	image.ACLs(func(acl *auth.ACL) bool {
		changes = append(changes, auth.Change{ACL: *acl})
		return true
	})
	image.Memberships(func(m auth.Membership) { changes = append(changes, auth.Change{Membership: m}) })
	a.config.ReadersJoinAnyGroup = readersJoinAnyGroup
	c = auth.NewAuthorizer(a.config, nil)
	c.Apply(changes, image.ACLVersion())
	a.current.Store(c)
	return c
}
