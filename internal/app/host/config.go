package host

import (
	"log/slog"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Config configures Start.
type Config struct {
	Static config.Static
	FS     vfs.FS // nil for the real disk
	Dir    string // the data directory; "" for the one in Static
	Logger *slog.Logger
	// LogLevel controls the level of Logger, so that clients can change the level (KIP-412). If it is nil, they cannot.
	LogLevel *slog.LevelVar
	// Secure makes a new cluster secure, which means that it uses TLS and requires logins. A node in a secure cluster
	// stays secure even if Secure is false.
	Secure bool
	// Insecure allows a new cluster to have listeners that clients on other machines can use without a login.
	Insecure bool
	// Create lets the first node listed in the join setting create the cluster, so that all nodes can have the same
	// settings.
	Create bool
	// ClusterSize is how many of the nodes in the join setting, from its start, make up a new cluster; 0 for all.
	ClusterSize int
	// ClusterName is as in node.Options.
	ClusterName string
	// KafkaEnv is set if the settings may come from the environment of a Kafka container.
	KafkaEnv bool
	// AdminPasswordFile holds the admin's password for a new secure cluster. If it is empty, the password is random.
	AdminPasswordFile string
	// Authority is the directory that was given to WithAuthority; "" for none.
	Authority string
	// CertificateNames are further host names and IP addresses for a secure node's certificate, such as a bootstrap address.
	CertificateNames []string
	// Secrets is the directory that holds a secure node's keys. It is always on the real disk, even if FS is set. If
	// empty, it defaults to the secrets directory inside the data directory.
	Secrets string
	// Bucket is for tiered storage and the backup; nil for none.
	Bucket *archive.Bucket
	// Problems returns what the process has found wrong with the node's surroundings, and may be nil. Any goroutine may call it.
	Problems func() []wire.HostProblem
	// LimitHeap is called with the number of bytes that the Go runtime may use, whenever that changes. It may be nil.
	LimitHeap func(bytes int64)
	// Attach adds a service to the node, and may be nil. Start calls it when the ports are bound and the certificates
	// loaded, but before it opens the node. AttachedAddresses are where the service listens, as HOST:PORT, so that a secure
	// node's certificate can cover them.
	Attach            func(*Host) (Hooks, error)
	AttachedAddresses []string

	invitation       *auth.Invitation // from the join setting
	open             bool             // logins are still optional because the cluster is being secured
	progressInterval time.Duration    // for tests; 0 for the default
}

// Hooks is all that a host knows about an attached service. Every field is optional.
type Hooks struct {
	Observe   api.Observer     // as in node.Options
	Telemetry *telemetry.Store // as in node.Options
	// Exposed lists the URLs that give other machines access without a login, although the operator has not accepted
	// that. The node then refuses to create a cluster.
	Exposed []string
	// Answer handles a request that another node has forwarded, or returns nil to leave it to the schema registry. Calls
	// are concurrent.
	Answer func(*wire.RegistryRequest) *wire.RegistryResponse

	// The host calls the functions below at most once, in this order. If the node cannot be opened, it calls only Closed.
	Opened   func() // the node exists, but has not started
	Started  func() // the node serves clients
	Stopping func() // Close has been called, but the node still serves clients
	Left     func() // other nodes have taken over the partitions
	Closed   func()
}

func callHook(hook func()) {
	if hook != nil {
		hook()
	}
}
