package streams

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/disk"
)

// Config configures an [App]. The names in parentheses are the corresponding Kafka Streams settings.
type Config struct {
	// ApplicationID names the consumer group and prefixes all internal topics (application.id). Required.
	ApplicationID string
	// Brokers lists the addresses of one or more brokers in the cluster (bootstrap.servers). Required.
	Brokers []string
	// AtLeastOnce turns off transactions (processing.guarantee=at_least_once). After a crash, the records since the last
	// commit then take effect again, so counts can be too high, and results can repeat.
	//
	// By default, each input record takes effect exactly once, even if instances or brokers crash (exactly_once_v2).
	// Results, changelog records and offsets are written in transactions. Consumers of the results must use the
	// read_committed isolation level. They see each result only after the next commit.
	AtLeastOnce bool
	// ExactlyOnce states the default, and makes [NewApp] reject AtLeastOnce.
	ExactlyOnce bool
	// CommitInterval is the time between commits (commit.interval.ms). The default is 100 milliseconds, or 30 seconds
	// with AtLeastOnce. The app commits earlier if some megabytes of changes to stores are waiting.
	// With windows or joins behind a repartition topic, tasks without cached changes commit at least once a second.
	CommitInterval time.Duration
	// MaxTaskIdle is how long a task waits for records on an empty input while other inputs have records, so that it
	// can process them in timestamp order (max.task.idle.ms, KIP-695). If it is 0, a task waits only for records that
	// the broker already has. If it is negative, tasks never wait.
	MaxTaskIdle time.Duration
	// IgnoreUpstreamTime lets the windows and joins behind a repartition topic go on while upstream tasks still have earlier
	// records, as in Java. A backlog then gives other results than live input. Nor do they wait for the results that an
	// earlier window or join holds back. A negative MaxTaskIdle implies it.
	IgnoreUpstreamTime bool
	// MaxUpstreamWait is the longest time that records and windows behind a repartition topic wait for an upstream task that
	// is behind. They then go on, and TaskMetrics.Unordered counts the records. That also ends the order of a longer replay.
	// By default, there is no limit.
	MaxUpstreamWait time.Duration
	// Workers is the number of tasks that run at the same time (num.stream.threads). The default is GOMAXPROCS.
	Workers int
	// EmitInterval is the minimum time between checks for closed windows and for unmatched records in stream-stream
	// joins. The default is one second. If it is negative, each record triggers a check.
	EmitInterval time.Duration
	// GroupProtocol says how the instances divide the tasks among themselves (group.protocol).
	GroupProtocol GroupProtocol
	// SessionTimeout is how long an instance can be unresponsive before its tasks move to other instances
	// (session.timeout.ms). The default is 8 seconds. Java waits 45 seconds, but leaving a task stalled that long
	// usually does more harm than moving it unnecessarily.
	SessionTimeout time.Duration
	// MetadataMaxAge is the time between checks for new, deleted or expanded source topics (metadata.max.age.ms). The
	// default is 30 seconds; in Java it is 5 minutes.
	MetadataMaxAge time.Duration
	// Errors contains the handlers for records that cannot be processed. By default, such a record stops the app.
	Errors ErrorHandlers
	// RepartitionPurgeInterval is the time between deletions of processed records from repartition topics
	// (repartition.purge.interval.ms). The default is 30 seconds. If it is negative, the records are not deleted.
	// Expired rows are deleted from changelogs at the same interval, or every five minutes if it is negative.
	RepartitionPurgeInterval time.Duration
	// Standbys is the number of other instances that keep a copy of each task's stores (num.standby.replicas). If the
	// task moves to one of them, it resumes without a long restore. The default is 0.
	Standbys int
	// QueryURL is the URL at which other instances reach this instance's [App.QueryHandler], such as
	// "http://10.0.0.7:8080/-/streams" (application.server). When it is set, each instance's handler answers queries
	// for the stores of all instances.
	QueryURL string
	// ReplicationFactor is the replication factor of internal topics (replication.factor). The default is the
	// broker's.
	ReplicationFactor int16
	// OnRestoreProgress is called while a task restores its stores, with the number of records restored so far.
	OnRestoreProgress func(task TaskID, records int)
	// OnRestoreEnd is called when a task has restored its stores.
	OnRestoreEnd func(task TaskID, records int, took time.Duration)
	// StateDir is the directory for on-disk stores (state.dir). Required if the topology has such stores. Each task
	// uses a subdirectory. An instance that finds the directory in use takes a subdirectory, with a warning.
	StateDir string
	// StateCleanupDelay is how long a task's directory is kept after the task has moved to another instance
	// (state.cleanup.delay.ms). If the task moves back to this instance in the meantime, it only reads the part of its
	// changelogs that it has missed. The default is 10 minutes. If it is negative, directories are never deleted.
	StateCleanupDelay time.Duration
	// CacheMaxBytes is the combined size limit for all store caches (statestore.cache.max.bytes). The default is 10
	// MiB. If it is negative, caching is disabled.
	CacheMaxBytes int64
	// ClientOptions are added to the options of every Kafka client, for example to configure TLS and SASL. The client
	// id is the ApplicationID, unless they include kgo.ClientID. kgo.RequestTimeoutOverhead limits how long a connection
	// is silent, and not a whole transfer, unless a hook has OnBrokerConnect or OnBrokerDisconnect.
	ClientOptions []kgo.Opt
	// Logger receives warnings, such as of gaps, aborts and discarded state. Routine events have the level Debug. The
	// default is slog.Default().
	Logger *slog.Logger
	// OnStateChange is called when [App.State] changes (setStateListener). Processing waits until it returns.
	OnStateChange func(from, to State)
	// AllowStateChanges names the stores and repartition topics for which the app starts despite a [StateError]; "*"
	// stands for all. Rows of these stores that cannot be decoded are passed to ErrorHandlers.OnDecode.
	AllowStateChanges []string
	// IdleTimeout closes windows when no more records arrive. Once a task has had no input for this long, time goes on
	// with the wall clock for its windows, suppressions and joins. A record that is delayed by more than IdleTimeout
	// can then be late. By default, only records close windows.
	IdleTimeout time.Duration
	// MaxTimestampAhead is how far a timestamp may be ahead of the wall clock. A later record goes to
	// ErrorHandlers.OnProcess with [ErrTimestampAhead], and closes no windows. By default, there is no limit.
	MaxTimestampAhead time.Duration
	// DiskStoreMemory is the size in bytes of all caches and write buffers of the instance's on-disk stores. The default
	// is 128 MiB, and the minimum is 8 MiB. Each task needs at least 512 KiB.
	DiskStoreMemory int64
	// BufferPool limits the memory for records on their way in and out, as in BufferPool: NewBufferPool(32 << 20). Apps
	// that get the same pool share it. By default, each buffer has a size of its own, and a backlog can take hundreds of MB.
	BufferPool *BufferPool
	// InternalTopicConfigs are set on the internal topics that the app creates (the prefix "topic."). They cannot
	// change the cleanup policy or the retention.
	InternalTopicConfigs map[string]string
	// TransactionTimeout is how long a transaction may stay open (transaction.timeout.ms). Other instances may have to
	// wait that long for the tasks of one that has crashed. The default is CommitInterval plus 10 seconds. The app raises
	// it, up to 15 minutes, if processing has outlasted a transaction.
	TransactionTimeout time.Duration
	// StopTimeout is how long an app that stops waits for the calls of [MapValuesConcurrently], of which up to five for
	// one key can be left. It then cancels them, and does not commit. It spends up to a quarter of that time on the
	// records in its repartition topics. The default is 20 seconds.
	StopTimeout time.Duration

	renames *atomic.Pointer[deploy.Renames] // only an app has them; the check before each session sets them
	hooks   *streamhook.Settings            // see hooks.go
}

// GroupProtocol selects the rebalance protocol of the group that an application's instances join. An instance always
// uses the classic protocol if its topology reads topics by pattern, if Config.ClientOptions contains kgo.InstanceID,
// or if the instances that are already running use the classic protocol.
type GroupProtocol int

const (
	// AutoProtocol uses a streams group (KIP-1071) if the brokers can honor Config.SessionTimeout and Config.Standbys
	// in such a group. Gregor can, for up to two standbys. Otherwise, AutoProtocol uses the classic protocol.
	AutoProtocol GroupProtocol = iota
	// ClassicProtocol never uses a streams group. One of the instances assigns the tasks.
	ClassicProtocol
	// StreamsProtocol uses a streams group if the brokers support such groups. Apache Kafka then ignores
	// Config.SessionTimeout and Config.Standbys, and uses the group's configs streams.session.timeout.ms and
	// streams.num.standby.replicas.
	StreamsProtocol
)

// WithClientSettings returns c with the brokers, the TLS settings and the login from a Java client's properties file,
// such as "gregor user create" writes. It keeps c.Brokers if that is set.
func (c Config) WithClientSettings(file string) (Config, error) {
	settings, err := textfile.Read(file, func(text []byte) (kit.Connection, error) { return kit.ParseClientProperties(string(text)) })
	if err != nil {
		return c, fmt.Errorf("streams: %w", err)
	}
	if len(c.Brokers) == 0 {
		c.Brokers = settings.Bootstrap
	}
	options, err := settings.Options()
	if err != nil {
		return c, fmt.Errorf("streams: %s: %w", file, err)
	}
	c.ClientOptions = slices.Concat(options[1:], c.ClientOptions) // the first option would override c.Brokers
	return c, nil
}

const minDiskStoreMemory = 8 << 20

// check returns an error for settings that cannot work. They have their defaults.
func (c Config) check(t *Topology) error {
	if c.ExactlyOnce && c.AtLeastOnce {
		return errors.New("streams: Config has both ExactlyOnce and AtLeastOnce: remove one of them")
	}
	if c.DiskStoreMemory < minDiskStoreMemory {
		return fmt.Errorf("streams: Config.DiskStoreMemory must be at least %d bytes (got %d)", minDiskStoreMemory, c.DiskStoreMemory)
	}
	if c.BufferPool != nil && c.BufferPool.size() < minBufferPool {
		return fmt.Errorf("streams: Config.BufferPool must have at least %d bytes (got %d)", minBufferPool, c.BufferPool.size())
	}
	for _, key := range []string{"cleanup.policy", "retention.ms", "retention.bytes", "min.compaction.lag.ms", "message.timestamp.type"} {
		if _, set := c.InternalTopicConfigs[key]; set {
			return fmt.Errorf("streams: Config.InternalTopicConfigs cannot set %s, because the state depends on it", key)
		}
	}
	if c.MaxUpstreamWait < 0 {
		return errors.New("streams: Config.MaxUpstreamWait must not be negative; for no waiting, set Config.IgnoreUpstreamTime")
	}
	waitsForCommits := !c.AtLeastOnce && len(t.repartitions) > 0
	if waitsForCommits && c.IdleTimeout > 0 && c.IdleTimeout <= c.CommitInterval {
		problem := fmt.Errorf("streams: the idle timeout must exceed the commit interval of %v, which delays repartitioned records", c.CommitInterval)
		return streamhook.Advise(problem, "Config.IdleTimeout must be longer than Config.CommitInterval")
	}
	if !c.AtLeastOnce && c.TransactionTimeout <= c.CommitInterval {
		return errors.New("streams: Config.TransactionTimeout must be longer than Config.CommitInterval")
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.CommitInterval == 0 {
		c.CommitInterval = 100 * time.Millisecond
		if c.AtLeastOnce {
			c.CommitInterval = 30 * time.Second
		}
	}
	c.StopTimeout = cmp.Or(c.StopTimeout, 20*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())
	c.DiskStoreMemory = cmp.Or(c.DiskStoreMemory, disk.DefaultMemory)
	c.TransactionTimeout = cmp.Or(c.TransactionTimeout, c.CommitInterval+10*time.Second)
	if c.Workers <= 0 {
		c.Workers = runtime.GOMAXPROCS(0)
	}
	switch {
	case c.EmitInterval == 0:
		c.EmitInterval = time.Second
	case c.EmitInterval < 0:
		c.EmitInterval = 0
	}
	if c.RepartitionPurgeInterval == 0 {
		c.RepartitionPurgeInterval = 30 * time.Second
	}
	if c.CacheMaxBytes == 0 {
		c.CacheMaxBytes = 10 << 20
	}
	if c.SessionTimeout == 0 {
		c.SessionTimeout = 8 * time.Second
	}
	if c.MetadataMaxAge <= 0 {
		c.MetadataMaxAge = 30 * time.Second
	}
	if c.StateCleanupDelay == 0 {
		c.StateCleanupDelay = 10 * time.Minute
	}
	if c.ReplicationFactor == 0 {
		c.ReplicationFactor = -1
	}
	return c
}

// metadataMinAge is the minimum time between a client's metadata requests. It is shorter than the time between checks
// of the source topics, so that each check sees fresh metadata. A write that a broker has refused for the moment also
// waits that long for its retry, and so does its commit.
func (c Config) metadataMinAge() time.Duration {
	return min(max(c.MetadataMaxAge/2, 10*time.Millisecond), 500*time.Millisecond)
}

// topic returns the name of a topic in Kafka. Internal topics are prefixed with the application ID.
func (c Config) topic(name string, internal bool) string {
	if internal {
		return c.ApplicationID + "-" + c.renamed().Of(name)
	}
	return name
}

func (c Config) renamed() deploy.Renames {
	if c.renames == nil || c.renames.Load() == nil {
		return nil
	}
	return *c.renames.Load()
}

func (c Config) producerOptions() []kgo.Opt {
	missingTopicTime := min(2*c.MetadataMaxAge, 20*time.Second) // until a write to such a topic fails
	return []kgo.Opt{
		kgo.SeedBrokers(c.Brokers...),
		kgo.MetadataMaxAge(c.MetadataMaxAge),
		kgo.MetadataMinAge(c.metadataMinAge()),
		kgo.UnknownTopicRetries(int(missingTopicTime / c.metadataMinAge())),
		kgo.RecordPartitioner(kit.ExplicitPartitioner{Partitioner: kgo.StickyKeyPartitioner(nil)}),
		kgo.ProducerLinger(5 * time.Millisecond),
		kgo.MaxBufferedRecords(100_000),
		kgo.AlwaysRetryEOF(),
	}
}
