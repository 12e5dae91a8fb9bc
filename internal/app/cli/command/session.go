// Package command has what the commands of gregor share: the connection to a cluster and its saved contexts, argument
// checks, completion, output and errors.
package command

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// Session is one run of a command that is connected to a cluster.
type Session struct {
	Ctx    context.Context // canceled on Ctrl-C and, except for long-running commands, after --timeout
	Cmd    *cobra.Command
	Flags  *Connection
	Admin  *admin.Client
	Client *kgo.Client // the one that Admin uses

	restart func() // nil for long-running commands
}

// RestartTimeout gives a command all of --timeout again, such as after it has waited for the user. It replaces Ctx.
func (s *Session) RestartTimeout() {
	if s.restart != nil {
		s.restart()
	}
}

// Command adds the -o flag to a command and connects it to the cluster before it runs. Once it is connected, the
// Command has to finish within --timeout.
func (c *Connection) Command(cmd *cobra.Command, run func(s *Session, args []string) error) *cobra.Command {
	return c.LongCommand(cmd, func(s *Session, args []string) error {
		unlimited, cancel := s.Ctx, func() {}
		defer func() { cancel() }()
		s.restart = func() {
			cancel()
			s.Ctx, cancel = context.WithTimeout(unlimited, c.Timeout)
		}
		s.restart()
		return run(s, args)
	})
}

// LongCommand is like Command, for commands that may take longer than --timeout. The timeout applies to each step
// instead.
func (c *Connection) LongCommand(cmd *cobra.Command, run func(s *Session, args []string) error) *cobra.Command {
	c.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := c.CheckOutput(); err != nil {
			return err
		}
		return Interruptible(cmd, func(ctx context.Context) error {
			client, err := c.Dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			return c.Explain(run(&Session{Ctx: ctx, Cmd: cmd, Flags: c, Admin: admin.New(client, c.Timeout), Client: client}, args))
		})
	}
	return cmd
}

// OutputFlag adds -o to a command.
func (c *Connection) OutputFlag(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&c.Output, "output", "o", "table", "output `FORMAT`: table or json")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp))
}

// CheckOutput returns an error if -o is invalid.
func (c *Connection) CheckOutput() error {
	if c.Output != "table" && c.Output != "json" {
		return WrongUsage("invalid output format %q: use table or json", c.Output)
	}
	return nil
}

// InterruptGrace is how long a command may take to clean up after Ctrl-C.
const InterruptGrace = time.Second

// Interruptible runs f with a context that is canceled on Ctrl-C or SIGTERM. If f does not return soon after that,
// Interruptible stops waiting for it: the process is about to exit, and a blocked network call must not delay the exit.
func Interruptible(cmd *cobra.Command, f func(context.Context) error) error {
	signal.Ignore(syscall.SIGPIPE) // writing to a closed pipe returns an error instead
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		stop() // a second Ctrl-C kills the process
	}
	select {
	case err := <-done:
		return err
	case <-time.After(InterruptGrace):
		return ErrInterrupted
	}
}

// Print writes a result to standard output: v as JSON with -o json, and otherwise the output of the text function.
func (s *Session) Print(v any, text func(w *strings.Builder) error) error {
	return PrintResult(s.Cmd, s.Flags.Output, v, text)
}

// PrintResult is like Session.Print, for commands without a session.
func PrintResult(cmd *cobra.Command, format string, v any, text func(w *strings.Builder) error) error {
	if format == "json" {
		return AsOutputError(WriteJSON(cmd.OutOrStdout(), v))
	}
	var b strings.Builder
	if err := text(&b); err != nil {
		return err
	}
	_, err := fmt.Fprint(cmd.OutOrStdout(), PrintableLines(b.String()))
	return AsOutputError(err)
}

// Notice prints a message that is not part of the result.
func (s *Session) Notice(format string, args ...any) {
	fmt.Fprintln(s.Cmd.ErrOrStderr(), "gregor:", PrintableLines(fmt.Sprintf(format, args...)))
}

// PrintList prints a list: v as JSON with -o json, and otherwise the table returned by rows. n is the number of items;
// if it is 0, PrintList prints the notice "no WHAT" instead of an empty table.
func (s *Session) PrintList(what string, n int, v any, rows func() *Table) error {
	if n == 0 && s.Flags.Output != "json" {
		s.Notice("no %s", what)
		return nil
	}
	return s.Print(v, func(w *strings.Builder) error { return rows().Write(w) })
}
