package disk

import (
	"fmt"
	"os"
	"testing"
)

// It counts the writes of the whole process, so it is not parallel.
func TestGrowthOfWritesWithQuietTasks(t *testing.T) {
	soFar := func() (written int64) {
		text, err := os.ReadFile("/proc/self/io")
		check(err)
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &written)
		check(err)
		return written
	}
	writtenWith := func(tasks int) int64 {
		before := soFar()
		t.Run(fmt.Sprint(tasks), func(t *testing.T) {
			in := newInstance(t, tasks)
			for row := range 30_000 {
				if in.put(0, row*7919%30_000); row%100 == 0 {
					check(in.databases[0].Commit(nil))
				}
			}
		})
		return soFar() - before
	}
	if few, many := writtenWith(2), writtenWith(64); many > 2*few {
		t.Errorf("2 tasks write %d bytes, and 64 write %d", few, many)
	}
}
