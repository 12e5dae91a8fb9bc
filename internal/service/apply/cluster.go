package apply

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// Cluster is a Kafka cluster with its schema registry and its Connect workers.
type Cluster struct {
	Admin   *admin.Client
	User    string        // whose permissions Admin has, or "" if that is unknown, as with a client certificate
	Timeout time.Duration // for each change

	Registry *sr.Client
	// Connect sends a request to the Connect REST API, and decodes the response unless into is nil.
	Connect func(ctx context.Context, method, path string, body, into any) error
	SQL     SQL
	// RegistryNamed and ConnectNamed are set if the user has given the address with this command. Any other address may
	// be that of another cluster, so the service there must show the cluster's id.
	RegistryNamed, ConnectNamed bool
}

// state is what a cluster has. It reads each part once, when that is needed, so that files with only topics need
// neither a registry nor the permission to read ACLs.
type state struct {
	*Cluster
	ctx context.Context

	described     func() (admin.Cluster, error)
	seesAll       func() error
	topics        func() (map[string]*liveTopic, error)
	brokerConfigs func() (map[string]admin.Config, error)
	inheritances  func() ([]*loss.Inheritance, error)
	isGregor      func() (bool, error)
	links         func() (map[string]*topicLink, error)
	acls          func() ([]auth.ACL, error)
	roles         func() (map[string]admin.Role, error)
	subjects      func() (map[string][]*liveVersion, error)
	connectors    func() (map[string]liveConnector, error)
	passwords     map[string]map[string]bool // by connector class, the options that hold secrets
}

func (c *Cluster) state(ctx context.Context) *state {
	s := &state{Cluster: c, ctx: ctx, passwords: map[string]map[string]bool{}}
	s.described = sync.OnceValues(func() (admin.Cluster, error) { return c.Admin.Nodes.Describe(ctx) })
	s.seesAll = sync.OnceValue(func() error { return c.Admin.CheckSeesAllTopics(ctx) })
	s.topics = sync.OnceValues(s.readTopics)
	s.brokerConfigs = sync.OnceValues(s.readBrokerConfigs)
	s.inheritances = sync.OnceValues(s.readInheritances)
	s.isGregor = sync.OnceValues(func() (bool, error) { return c.Admin.Access.SupportsRoles(ctx) })
	s.links = sync.OnceValues(s.readLinks)
	s.acls = sync.OnceValues(func() ([]auth.ACL, error) { return c.Admin.Access.ACLs(ctx, auth.AnyResource) })
	s.roles = sync.OnceValues(s.readRoles)
	s.subjects = sync.OnceValues(s.readSubjects)
	s.connectors = sync.OnceValues(s.readConnectors)
	return s
}

// topicLink is the link from which a topic has come.
type topicLink struct {
	*wire.LinkStatus
	open bool // the topic was promoted or has failed over, so this may be its only copy
}

// reason says why a prune keeps what the link has brought.
func (l *topicLink) reason() string {
	if l.open {
		return "the link " + l.Name + " has copied it; add it to the files before you delete the link"
	}
	return "the link " + l.Name + " copies it"
}

// readLinks returns the link of each topic that has one.
func (s *state) readLinks() (map[string]*topicLink, error) {
	if gregor, err := s.isGregor(); !gregor {
		return nil, err
	}
	links, err := s.Admin.Links.List(s.ctx)
	copied := map[string]*topicLink{}
	for _, l := range links {
		for _, t := range l.Topics {
			if t.State != wire.Unlinked {
				copied[t.Topic] = &topicLink{&l, t.State.Open()}
			}
		}
	}
	return copied, err
}

// usesService reports whether the cluster may have a registry or Connect workers, judging by their topics.
func (s *state) usesService(named bool, isItsTopic func(string) bool) bool {
	if named {
		return true
	}
	topics, err := s.topics()
	for name := range topics {
		if isItsTopic(name) {
			return true
		}
	}
	return err != nil || s.seesAll() != nil
}

func (s *state) usesRegistry() bool {
	return s.usesService(s.RegistryNamed, func(topic string) bool { return topic == schemasTopic })
}

func (s *state) usesConnect() bool { return s.usesService(s.ConnectNamed, connectTopic.MatchString) }

// checkService returns an error unless a service has reported this cluster's id.
func (s *state) checkService(id, flag string) error {
	cluster, err := s.described()
	if err == nil && id != cluster.ID {
		err = fmt.Errorf("the service that answers belongs to the cluster %q, not %q: give the address with %s URL",
			id, cluster.ID, flag)
	}
	return err
}

func isDenied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed) ||
		errors.Is(err, kerr.ClusterAuthorizationFailed)
}

func isNotFound(err error) bool {
	var response *sr.ResponseError
	return errors.As(err, &response) && response.StatusCode == http.StatusNotFound
}
