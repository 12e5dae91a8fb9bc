package host

import (
	"context"
	"hash/fnv"
	"strconv"

	"github.com/gregorhq/gregor/connect"
)

// MaxTasks limits the number of tasks per connector, because each task has its own connections and buffers. The
// worker that leads the group creates the configurations of all tasks at once. Without a limit, a mistyped number could
// crash that worker, and then each worker that takes over as leader.
const MaxTasks = 1000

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
