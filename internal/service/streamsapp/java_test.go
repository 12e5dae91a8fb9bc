package streamsapp

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
)

func TestJavaAssignment(t *testing.T) {
	ints := func(b []byte, numbers ...int32) []byte {
		for _, n := range numbers {
			b = kbin.AppendInt32(b, n)
		}
		return b
	}
	joined := append(ints(nil, 11, 11), "0123456789abcdef"...)
	assigned := ints(nil, 11, 11, 2, 0, 1, 0, 1, 1, 0, 1, 0, 0, 0, 1) // the tasks 0_1 and 1_1, and the standby 0_0 with one partition
	assigned = ints(kbin.AppendString(assigned, "payments"), 0)
	m := parseJavaMember(joined, assigned)
	if got, want := fmt.Sprintln(m.process, m.Tasks, m.Standbys, m.TasksUnknown), "0123456789abcdef [0_1 1_1] [0_0] false\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	unreadable := [][]byte{ints(nil, 12, 12, 0, 0), ints(nil, 11, 11, 1<<30), ints(nil, 11, 11, 1, 0, 0, -1, 0)}
	for n := range len(assigned) {
		unreadable = append(unreadable, assigned[:n])
	}
	for _, data := range unreadable {
		if m := parseJavaMember(joined, data); !m.TasksUnknown || m.Tasks != nil {
			t.Errorf("%x has the tasks %v", data, m.Tasks)
		}
	}
}
