package streamsapp

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
)

// parseJavaMember reads the start of Java's SubscriptionInfo and AssignmentInfo. The numbers are sizes in bytes:
//
//	subscription: version, 4 | latest version, 4 (from version 3) | process id, 16 | ...
//	assignment:   version, 4 | common version, 4 (from version 3) | count, 4 | task ... | count, 4 | (task | partitions) ... | ...
//	task:         subtopology, 4 | partition, 4 | length, 4, and the topology's name in UTF-16 (from version 10)
//	partitions:   count, 4 | (length, 2 | topic ... | partition, 4) ...
func parseJavaMember(joined, assigned []byte) (member Instance) {
	const latestVersion = 11
	open := func(data []byte) (*kbin.Reader, int32) {
		r := &kbin.Reader{Src: data}
		version := r.Int32()
		if version >= 3 {
			r.Int32()
		}
		return r, version
	}
	r, _ := open(joined)
	member.process = string(r.Span(16))

	r, version := open(assigned)
	task := func() string {
		name := fmt.Sprintf("%d_%d", r.Int32(), r.Int32())
		if version >= 10 {
			r.Span(2 * int(r.Int32()))
		}
		return name
	}
	for n := r.Int32(); n > 0 && r.Ok(); n-- {
		member.Tasks = append(member.Tasks, task())
	}
	for n := r.Int32(); n > 0 && r.Ok(); n-- {
		member.Standbys = append(member.Standbys, task())
		for partitions := r.Int32(); partitions > 0 && r.Ok(); partitions-- {
			r.Span(int(r.Uint16()) + 4)
		}
	}
	if !r.Ok() || version < 1 || version > latestVersion {
		return Instance{process: member.process, TasksUnknown: true}
	}
	return member
}
