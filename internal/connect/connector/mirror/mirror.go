// Package mirror implements the MirrorMaker 2 connectors, which copy topics and consumer groups from another Kafka
// cluster. Their internal topics use MirrorMaker's format, so MirrorMaker tools can read them.
//
// The other cluster is the source. The target is the worker's cluster. Neither has to run Gregor.
//
//   - MirrorSourceConnector copies topics: records, partitions, configs and ACLs.
//   - MirrorCheckpointConnector translates the committed offsets of consumer groups.
//   - MirrorHeartbeatConnector periodically writes a record to show that it is alive.
//   - MirrorConnector copies topics and groups, with defaults for migrating a cluster. It is specific to Gregor.
//
// The topic name and partition number determine which task copies a partition. So each task finds its new partitions
// on its own, and the other tasks do not have to stop. A single task translates group offsets.
package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/security/awskeys"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// requestTimeout limits how long a task waits for a response from either cluster.
const requestTimeout = 30 * time.Second

// jobTimeout limits how long a job may run, because the task copies no records during that time. The first job can
// create thousands of topics.
const jobTimeout = 5 * time.Minute

// Plugins returns the connectors. The version argument is the Kafka Connect version.
func Plugins(version string) []*connect.Plugin {
	const javaPackage = "org.apache.kafka.connect.mirror."
	return []*connect.Plugin{
		{Class: javaPackage + "MirrorSourceConnector", Version: version, Others: others, Options: options(nil, sourceOptions, syncOptions, topicOptions), Check: check, Tasks: host.Numbered, Lag: lag,
			Probe: probe, Source: start((*task).openSource, (*task).copyTopics)},
		{Class: javaPackage + "MirrorCheckpointConnector", Version: version, Others: others, Options: options(nil, sourceOptions, syncOptions, groupOptions), Check: check,
			Probe: probe, Source: start((*task).openSource, (*task).copyGroups)},
		{Class: javaPackage + "MirrorHeartbeatConnector", Version: version, Others: others, Options: options(nil, heartbeatOptions), Source: start((*task).emitHeartbeats)},
		{Class: "MirrorConnector", Version: version, Others: others, Options: options(moving, sourceOptions, syncOptions, topicOptions, groupOptions), Check: check, Tasks: host.Numbered, Lag: lag,
			Probe: probe, Source: start((*task).openSource, (*task).copyTopics, (*task).copyGroups)},
	}
}

// task is a task of one of the connectors.
type task struct {
	naming
	config    connect.Config
	host      host.Host
	positions func(source map[string]any) map[string]any
	topics    filter
	contact   sourceContact

	source, target *kgo.Client // for requests
	jobs           []*job
	copier         *copier  // nil if the connector copies no records
	closers        []func() // Close calls them in reverse order
}

// job is work that a task runs periodically.
type job struct {
	what  string // what it does, for messages
	every time.Duration
	run   func(context.Context) ([]connect.SourceRecord, error)
	due   time.Time
	early time.Duration // run sets it to be called again sooner
	works bool          // whether it has ever succeeded
}

// start returns the connect.Plugin.Source function for a connector. That function creates a task and calls each of
// parts in order. Each part sets up one piece of the task's work, such as copying topics.
func start(parts ...func(*task, context.Context) error) func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
	return func(ctx context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
		t := &task{naming: newNaming(config), config: config, host: host.Of(ctx), positions: positions}
		t.contact.Host = t.host
		var err error
		if t.target, err = t.host.Client(); err == nil {
			t.closers = append(t.closers, t.target.Close)
		}
		for _, part := range parts {
			if err == nil {
				err = part(t, ctx)
			}
		}
		if err != nil {
			_ = t.Close()
			return nil, retriable(err)
		}
		return t, nil
	}
}

// openSource connects the task to the source cluster. Each connector that reads from the source passes it to start.
func (t *task) openSource(context.Context) (err error) {
	if t.topics, err = newFilter(t.config.List("topics"), t.config.List("topics.exclude")); err != nil {
		return err
	}
	if t.source, err = t.connectSource(); err != nil {
		return err
	}
	t.closers = append(t.closers, t.source.Close)
	return nil
}

// connectSource returns a client for the source. The method can be used as a kit.Connect function.
func (t *task) connectSource(options ...kgo.Opt) (*kgo.Client, error) {
	return connectSource(t.host, t.config, append(options, kgo.WithHooks(&t.contact))...)
}

func connectSource(h host.Host, config connect.Config, options ...kgo.Opt) (*kgo.Client, error) {
	properties := map[string]string{}
	for key, value := range config {
		if key, ok := strings.CutPrefix(key, sourcePrefix); ok {
			properties[key] = value
		}
	}
	connection, err := kit.ClientProperties(properties)
	if err == nil {
		err = connection.CheckOwnTickets()
	}
	if err != nil {
		return nil, err
	}
	connection.UseRealmsFile(h.Files.Realms)
	connection.UseAWSKeys(new(awskeys.Logins))
	own, err := connection.Options()
	if err != nil {
		return nil, err
	}
	return kit.NewClient(append(append(own, kgo.ClientID("gregor-mirror"), kgo.MetadataMinAge(100*time.Millisecond)), options...)...)
}

// check makes sure that the source can be reached, so that users see mistakes immediately.
func check(ctx context.Context, config connect.Config) (map[string]string, error) {
	invalid := func(format string, args ...any) (map[string]string, error) {
		return map[string]string{sourceServers: fmt.Sprintf(format, args...)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	client, err := connectSource(host.Of(ctx), config, kgo.DialTimeout(checkTimeout/2), kgo.RetryTimeout(checkTimeout))
	if err != nil {
		return invalid("cannot connect to the source: %v", err)
	}
	defer client.Close()
	source, err := kadm.NewClient(client).BrokerMetadata(ctx)
	if err != nil {
		return invalid("cannot connect to the source: %v; check the address, %ssecurity.protocol and the credentials", admin.Explain(err, ""), sourcePrefix)
	}
	own, err := host.Of(ctx).Client()
	if err != nil {
		return nil, err
	}
	defer own.Close()
	target, err := kadm.NewClient(own).BrokerMetadata(ctx)
	if err != nil {
		return nil, admin.Explain(err, "")
	}
	if newNaming(config).identity && source.Cluster == target.Cluster && source.Cluster != "" {
		return invalid("this is the worker's own cluster, whose topics cannot be mirrored under the same names")
	}
	if config[startOption] == atPromotion && config["consumer.auto.offset.reset"] == "latest" {
		return map[string]string{startOption: "it cannot be combined with consumer.auto.offset.reset=latest"}, nil
	}
	if config[startOption] == atPromotion && !newNaming(config).identity {
		return map[string]string{startOption: "the topics must keep their names: use IdentityReplicationPolicy"}, nil
	}
	return nil, nil
}

// checkTimeout limits how long check may take.
const checkTimeout = 8 * time.Second

// repeat adds a periodic job.
func (t *task) repeat(what string, every time.Duration, run func(context.Context) ([]connect.SourceRecord, error)) *job {
	j := &job{what: what, every: every, run: run}
	t.jobs = append(t.jobs, j)
	return j
}

// Poll implements connect.Source.
func (t *task) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	next := time.Now().Add(time.Minute)
	for _, j := range t.jobs {
		if time.Now().After(j.due) {
			limited, cancel := context.WithTimeout(ctx, jobTimeout)
			j.early = 0
			records, err := j.run(limited)
			cancel()
			j.due = time.Now().Add(min(j.every, cmp.Or(j.early, j.every)))
			switch {
			case ctx.Err() != nil:
				return nil, nil
			case errors.As(err, new(fatalError)):
				return nil, err
			case err != nil && !j.works: // probably a mistake in the configuration
				return nil, retriable(fmt.Errorf("%s: %w", j.what, err))
			case err != nil:
				t.host.Logger.Warn("cannot "+j.what, "error", err)
			default:
				j.works = true
				if len(records) > 0 {
					return records, nil
				}
			}
		}
		if j.due.Before(next) {
			next = j.due
		}
	}
	limited, cancel := context.WithDeadline(ctx, next)
	defer cancel()
	if t.copier == nil {
		<-limited.Done()
		return nil, nil
	}
	records, err := t.copier.copy(ctx, t.copier.consumer.PollRecords(limited, maxRecords))
	if ctx.Err() != nil {
		return nil, nil
	}
	return records, retriable(err)
}

// Commit implements connect.Committer.
func (t *task) Commit(context.Context) error {
	if t.copier == nil {
		return nil
	}
	return retriable(t.copier.committed())
}

// Close implements connect.Source.
func (t *task) Close() error {
	for i := len(t.closers) - 1; i >= 0; i-- {
		t.closers[i]()
	}
	return nil
}

// retriable wraps err in a *connect.RetryError, unless the next attempt would fail too, for example because of missing
// permissions.
func retriable(err error) error {
	var code *kerr.Error
	var retry *connect.RetryError
	if err == nil || errors.As(err, &retry) || errors.As(err, &code) && !code.Retriable || errors.Is(err, kgo.ErrMaxDecompress) ||
		errors.As(err, new(fatalError)) {
		return err
	}
	return &connect.RetryError{Err: err}
}

// createTopic creates one of MirrorMaker's single-partition topics, unless it already exists.
func createTopic(ctx context.Context, client *kgo.Client, name string, replicas int) error {
	compact := "compact"
	_, err := admin.New(client, requestTimeout).CreateTopic(ctx, admin.NewTopic{Name: name, Partitions: 1, Replication: int16(replicas), Configs: map[string]*string{"cleanup.policy": &compact}})
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	}
	return err
}

// emitHeartbeats creates the heartbeats topic, and adds a job that writes heartbeats to it. See start.
func (t *task) emitHeartbeats(ctx context.Context) error {
	if err := createTopic(ctx, t.target, heartbeatsTopic, t.config.Int("heartbeats.topic.replication.factor")); err != nil {
		return err
	}
	t.repeat("write heartbeats", t.seconds("emit.heartbeats.interval.seconds"), func(context.Context) ([]connect.SourceRecord, error) {
		now := time.Now()
		key, value := encodeHeartbeat(t.sourceAlias, t.targetAlias, now)
		return []connect.SourceRecord{{Record: connect.Record{Topic: heartbeatsTopic, Partition: new(int32), Key: key, Value: value, Timestamp: now}}}, nil
	})
	return nil
}

// isFirst reports whether this is the first task, which does the work that must be done only once per connector.
func (t *task) isFirst() bool { return t.config.Int(host.TaskOption) == 0 }

func (t *task) seconds(option string) time.Duration {
	return time.Duration(t.config.Int(option)) * time.Second
}

// probe repeats check, which connects to the source.
func probe(ctx context.Context, config connect.Config) (string, error) {
	problems, err := check(ctx, config)
	if problem := problems[sourceServers]; problem != "" {
		err = errors.New(problem)
	}
	return "the cluster at " + config[sourceServers] + " accepts the connection", err
}
