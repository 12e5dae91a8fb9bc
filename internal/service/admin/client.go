package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// Client inspects and manages one cluster. Its methods are about topics, configs and records. Each other subject has a
// client of its own, which sees at most the NodeClient and a few methods of Client. All are safe for concurrent use.
type Client struct {
	sender

	Nodes        *NodeClient
	Access       *AccessClient
	Groups       *GroupClient
	Transactions *TransactionClient
	Placement    *PlacementClient
	Backups      *BackupClient
	Links        *LinkClient
	Trash        *TrashClient
}

// sender is how all clients reach the cluster.
type sender struct {
	kafka   *kgo.Client
	admin   *kadm.Client
	timeout time.Duration
}

// Kafka returns the client that sends the requests.
func (c *Client) Kafka() *kgo.Client { return c.kafka }

// New returns a client that sends its requests through client. The caller must close that. The timeout limits how long a
// broker may take to carry out a change. If a method sends several requests, the timeout applies to each of them.
func New(client *kgo.Client, timeout time.Duration) *Client {
	s := sender{kafka: client, admin: kadm.NewClient(client), timeout: timeout}
	s.admin.SetTimeoutMillis(int32(timeout.Milliseconds()))
	nodes := &NodeClient{s}
	c := &Client{sender: s, Nodes: nodes, Backups: &BackupClient{nodes}, Links: &LinkClient{s, nodes}, Trash: &TrashClient{nodes}}
	c.Groups = &GroupClient{sender: s, topics: c}
	c.Access = &AccessClient{sender: s, nodes: nodes, configs: c, connectors: c.Groups}
	c.Transactions = &TransactionClient{sender: s, topics: c}
	c.Placement = &PlacementClient{sender: s, nodes: nodes, topics: c}
	return c
}

// NodeClient finds the nodes, asks them for their health and their load, sends them commands, and changes the quorum.
type NodeClient struct{ sender }

// AccessClient manages users, roles, ACLs and quotas.
type AccessClient struct {
	sender
	nodes   *NodeClient
	configs interface {
		AlterConfigs(ctx context.Context, of Resource, changes []ConfigChange, dryRun bool) error
		ConfiguredLike(ctx context.Context, like Resource) (names []string, err error)
		Configs(ctx context.Context, of Resource) ([]Config, error)
	}
	connectors interface {
		Connectors(ctx context.Context) ([]diagnose.Connector, error)
	}
}

// GroupClient manages groups of all types, and their offsets.
type GroupClient struct {
	sender
	topics interface {
		span(ctx context.Context, at Position, topics []string) (s span, err error)
		CountRanges(ctx context.Context, ranges []Range, fetch bool) []diagnose.Amount
		checkCoordinators(ctx context.Context, part diagnose.Part) error
	}
}

// TransactionClient lists and aborts transactions.
type TransactionClient struct {
	sender
	topics interface {
		topicNotFound(ctx context.Context, name string) error
		MissingCoordinators(ctx context.Context, part diagnose.Part) (missing diagnose.NotChecked, certain bool)
		checkCoordinators(ctx context.Context, part diagnose.Part) error
	}
}

// PlacementClient reads where replicas are, moves them, and removes nodes.
type PlacementClient struct {
	sender
	nodes  *NodeClient
	topics interface {
		Topics(ctx context.Context, names ...string) ([]Topic, error)
		topicNotFound(ctx context.Context, name string) error
		Configs(ctx context.Context, of Resource) ([]Config, error)
		ElectLeaders(ctx context.Context, partitions []TopicPartition, unclean bool) ([]Election, error)
	}
}

// BackupClient controls the backup and the bucket.
type BackupClient struct{ nodes *NodeClient }

// TrashClient lists, restores and discards the entries of the trash.
type TrashClient struct{ nodes *NodeClient }

// LinkClient controls the links to other clusters.
type LinkClient struct {
	sender
	nodes *NodeClient
}
