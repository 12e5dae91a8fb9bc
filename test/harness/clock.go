package harness

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"time"
)

// Clock is the wall clock of the processes that have its Variable. Their program must be bin/skewed/gregor, which "make
// skewed" builds.
type Clock struct {
	t    T
	file string
}

// NewClock returns a clock that is right.
func NewClock(t T) *Clock {
	t.Helper()
	c := &Clock{t: t, file: filepath.Join(t.TempDir(), "clock")}
	c.Shift(0)
	return c
}

// Variable returns the environment variable that gives a process this clock, as NAME=VALUE.
func (c *Clock) Variable() string { return "CLOCK_SHIFT_FILE=" + c.file }

// Shift sets the clock to the machine's time plus ahead, in whole seconds. Running processes see that at once.
func (c *Clock) Shift(ahead time.Duration) {
	c.t.Helper()
	// The processes have mapped the file, so it must not be truncated.
	file, err := os.OpenFile(c.file, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		c.t.Fatal(err)
	}
	defer file.Close()
	if err := binary.Write(file, binary.NativeEndian, int64(ahead/time.Second)); err != nil {
		c.t.Fatal(err)
	}
}

// OwnClock gives the node a clock of its own, from its next start on.
func (n *Node) OwnClock() *Clock {
	clock := NewClock(n.Cluster.T)
	n.Wrapper = append([]string{"env", clock.Variable()}, n.Wrapper...)
	return clock
}
