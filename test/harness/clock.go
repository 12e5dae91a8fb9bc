package harness

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"time"
)

// ClockFile is the path of a file that sets the wall clock of the processes that have its Variable. Their program must be
// bin/skewed/gregor, which "make skewed" builds. The first Shift creates the file, which must exist when they start.
type ClockFile string

// Variable returns the environment variable that gives a process this clock, as NAME=VALUE.
func (f ClockFile) Variable() string { return "CLOCK_SHIFT_FILE=" + string(f) }

// Shift sets the clock to the machine's time plus ahead, in whole seconds. Running processes see that at once.
func (f ClockFile) Shift(ahead time.Duration) error {
	// The processes have mapped the file, so it must not be truncated.
	file, err := os.OpenFile(string(f), os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()
	return binary.Write(file, binary.NativeEndian, int64(ahead/time.Second))
}

// UseClock gives the node a clock, from its next start on.
func (b *Broker) UseClock(clock ClockFile) {
	b.Wrapper = append([]string{"env", clock.Variable()}, b.Wrapper...)
}

// Clock is a ClockFile that belongs to a test.
type Clock struct {
	ClockFile
	t T
}

// NewClock returns a clock that is right.
func NewClock(t T) *Clock {
	t.Helper()
	c := &Clock{ClockFile: ClockFile(filepath.Join(t.TempDir(), "clock")), t: t}
	c.Shift(0)
	return c
}

// Shift is like ClockFile.Shift, but ends the test if it fails.
func (c *Clock) Shift(ahead time.Duration) {
	c.t.Helper()
	if err := c.ClockFile.Shift(ahead); err != nil {
		c.t.Fatal(err)
	}
}

// OwnClock gives the node a clock of its own, from its next start on.
func (n *Node) OwnClock() *Clock {
	clock := NewClock(n.Cluster.T)
	n.UseClock(clock.ClockFile)
	return clock
}
