package worker

import (
	"context"
	"hash/fnv"
	"log/slog"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/plugin"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Host gives a connector access to its worker's cluster, for example to create topics.
type Host struct {
	Client admin.Connect
	Logger *slog.Logger
	topics []string
	skip   func(topic string, reason error)
}

type hostKey struct{}

// HostOf returns the Host for a connector. ctx must be the context that the worker passed to one of the connect.Plugin
// functions.
func HostOf(ctx context.Context) Host {
	host, _ := ctx.Value(hostKey{}).(Host)
	return host
}

// HasState reports whether a topic contains the worker's state. Connectors must not write to such a topic.
func (h Host) HasState(topic string) bool { return slices.Contains(h.topics, topic) }

// Skip counts and logs a record that a task leaves out because one of the connector's own options says so, such as
// behavior.on.malformed.documents. The reason should name the record. Skip can be called concurrently. Outside a task,
// it does nothing.
func (h Host) Skip(topic string, reason error) {
	if h.skip != nil {
		h.skip(topic, reason)
	}
}

// withSkip makes the Host in ctx count skipped records for this task.
func (t *task) withSkip(ctx context.Context) context.Context {
	host := HostOf(ctx)
	host.skip = func(topic string, reason error) {
		t.activity.Skipped.Add(1)
		t.skipped.add(topic, reason)
	}
	return context.WithValue(ctx, hostKey{}, host)
}

// contextFor returns a context for calling a connector's functions. The secrets are the resolved values of the
// placeholders in its configuration.
func (o *Options) contextFor(ctx context.Context, connector string, secrets []string) context.Context {
	host := Host{Client: o.Client, Logger: o.Logger.With("connector", connector)}
	for _, t := range o.stateTopics() {
		host.topics = append(host.topics, t.name)
	}
	return context.WithValue(plugin.WithSecrets(ctx, secrets), hostKey{}, host)
}

// TaskOption is the option in which Numbered stores each task's number.
const TaskOption = "gregor.task"

// Numbered implements connect.Plugin.Tasks for connectors whose tasks divide the work among themselves. It plans as
// many tasks as the user allows.
func Numbered(_ context.Context, _ connect.Config, most int) ([]connect.Config, error) {
	tasks := make([]connect.Config, most)
	for i := range tasks {
		tasks[i] = connect.Config{TaskOption: strconv.Itoa(i)}
	}
	return tasks, nil
}

// Owns reports whether a partition belongs to the given task, which must have been planned by Numbered. A topic's
// partitions are spread evenly across the tasks.
func Owns(task connect.Config, topic string, partition int32) bool {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(topic))
	return (hash.Sum32()+uint32(partition))%uint32(max(task.Int("tasks.max"), 1)) == uint32(task.Int(TaskOption))
}
