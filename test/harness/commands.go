package harness

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Try runs a command line in a shell, and returns all that it printed.
func (c *Cluster) Try(command string) (string, error) {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), Patience)
	defer cancel()
	line := slices.Concat(c.Wrapper, []string{"sh", "-c", command})
	process := exec.CommandContext(ctx, line[0], line[1:]...)
	process.Env, process.Dir, process.WaitDelay = c.Environment(), c.Home, time.Second
	out, err := process.CombinedOutput()
	c.Logf("$ %s\n%s", command, out)
	return string(out), err
}

// Run is like Try, but formats the command line, and ends the test if the command fails.
func (c *Cluster) Run(format string, arguments ...any) string {
	c.Helper()
	out, err := c.Try(fmt.Sprintf(format, arguments...))
	c.Check(err)
	return out
}

// Find returns the first match of a regular expression, or of its group if it has one. Tests use it to take a command
// out of a message. Any run of white space in the text counts as one space, because messages are wrapped.
func (c *Cluster) Find(text, expression string) string {
	c.Helper()
	match := regexp.MustCompile(expression).FindStringSubmatch(unwrapped(text))
	if match == nil {
		c.Fatalf("no match for %q in:\n%s", expression, text)
	}
	return match[len(match)-1]
}

// Succeeds returns a condition for Eventually.
func (c *Cluster) Succeeds(command string) func() bool {
	return func() bool {
		_, err := c.Try(command)
		return err == nil
	}
}

// AwaitHealthy waits until gregor status succeeds.
func (c *Cluster) AwaitHealthy() {
	c.Helper()
	c.Eventually("the cluster is healthy", c.Succeeds("gregor status --timeout 5s"))
}

// AwaitProblem waits until gregor status fails and prints the given words, and returns its output.
func (c *Cluster) AwaitProblem(words string) (out string) {
	c.Helper()
	c.Eventually("gregor status says "+words, func() bool {
		var err error
		out, err = c.Try("gregor status --timeout 5s")
		return err != nil && strings.Contains(unwrapped(out), words)
	})
	return out
}

// AwaitRefusal repeats a command until it prints the given words, and ends the test if the command ever succeeds. It is
// for a command with a short timeout, which on a busy machine can pass before the command has learned the reason.
func (c *Cluster) AwaitRefusal(command, words string) {
	c.Helper()
	c.Eventually("the command says "+words, func() bool {
		return strings.Contains(unwrapped(c.Run("! %s", command)), words)
	})
}

func unwrapped(text string) string { return strings.Join(strings.Fields(text), " ") }
