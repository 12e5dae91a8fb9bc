package engine

import (
	"cmp"
	"fmt"
	"slices"
)

// TaskID identifies a task by its subtopology and partition. It converts to and from streams.TaskID.
type TaskID struct {
	Subtopology int
	Partition   int32
}

// Compare orders tasks by subtopology, then by partition.
func (id TaskID) Compare(other TaskID) int {
	return cmp.Or(cmp.Compare(id.Subtopology, other.Subtopology), cmp.Compare(id.Partition, other.Partition))
}

// String returns the ID in Java's format, such as "0_1".
func (id TaskID) String() string { return fmt.Sprintf("%d_%d", id.Subtopology, id.Partition) }

// ParseTaskID parses the result of [TaskID.String].
func ParseTaskID(name string) (id TaskID, ok bool) {
	n, err := fmt.Sscanf(name, "%d_%d", &id.Subtopology, &id.Partition)
	return id, err == nil && n == 2 && id.String() == name
}

// MarshalText implements [encoding.TextMarshaler].
func (id TaskID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (id *TaskID) UnmarshalText(text []byte) error {
	parsed, ok := ParseTaskID(string(text))
	if !ok {
		return fmt.Errorf("invalid task ID %q", text)
	}
	*id = parsed
	return nil
}

// Union returns the tasks that are in either list, sorted.
func Union(a, b []TaskID) []TaskID {
	return slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(a, b)), TaskID.Compare))
}
