//go:build integration

package lifecycle

import (
	"strings"
	"syscall"

	"github.com/gregorhq/gregor/test/harness"
)

// consumeCommand runs "gregor consume".
type consumeCommand struct {
	*cell
	flags   []string
	process *harness.Process
	earlier string // what earlier processes have printed
	// commitFirst gives the group an offset, because the test cannot see when the command has found the end.
	commitFirst bool
}

func consume(c *cell) reader { return &consumeCommand{cell: c} }

func consumeInGroup(c *cell) reader { return &consumeCommand{cell: c, flags: []string{"-g", c.topic}} }

// consumeFromEnd must not apply its start to a topic or a partition that is newer than the command.
func consumeFromEnd(c *cell) reader {
	return &consumeCommand{cell: c, flags: []string{"-g", c.topic, "--offset", "end"}, commitFirst: true}
}

func (r *consumeCommand) start() {
	if r.commitFirst {
		r.Run("gregor group reset %s --topic %[1]s --to earliest --create", r.topic)
	}
	if r.process != nil {
		r.earlier += r.process.Log()
	}
	r.process = r.launch(append([]string{"consume", r.topic, "--on-gap", "continue"}, r.flags...)...)
}

func (r *consumeCommand) stop() {
	if r.happened {
		r.process.Kill()
		return
	}
	// After a signal, the command has only a moment to commit.
	r.Eventually("the group has committed", r.Succeeds("gregor group describe "+r.topic+" | grep -x 'lag *0'"))
	r.Check(r.process.Signal(syscall.SIGINT))
	<-r.process.Exited()
}

func (r *consumeCommand) hold() func() { return r.freeze(r.process) }

func (c *cell) freeze(p *harness.Process) (release func()) {
	c.Check(p.Signal(syscall.SIGSTOP))
	return func() { c.Check(p.Signal(syscall.SIGCONT)) }
}

func (r *consumeCommand) poll() output {
	if !r.process.Running() {
		r.Fatal("the command has exited")
	}
	got := output{knowsTopic: r.mode == running}
	for line := range strings.Lines(r.earlier + r.process.Log()) {
		if !strings.HasPrefix(line, "gregor:") {
			got.values = append(got.values, strings.TrimSpace(line))
		} else if !strings.Contains(line, "now has 2 partitions") {
			got.warnings = append(got.warnings, line)
		}
	}
	return got
}
