package cli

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

// session is one run of a command that is connected to a cluster.
type session struct {
	ctx    context.Context // canceled on Ctrl-C and, except for long-running commands, after --timeout
	cmd    *cobra.Command
	flags  *connection
	admin  *admin.Client
	client *kgo.Client // the one that admin uses
}

// command adds the -o flag to a command and connects it to the cluster before it runs. Once it is connected, the
// command has to finish within --timeout.
func (c *connection) command(cmd *cobra.Command, run func(s *session, args []string) error) *cobra.Command {
	return c.longCommand(cmd, func(s *session, args []string) error {
		ctx, cancel := context.WithTimeout(s.ctx, c.timeout)
		defer cancel()
		s.ctx = ctx
		return run(s, args)
	})
}

// longCommand is like command, for commands that may take longer than --timeout. The timeout applies to each step
// instead.
func (c *connection) longCommand(cmd *cobra.Command, run func(s *session, args []string) error) *cobra.Command {
	c.outputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := c.checkOutput(); err != nil {
			return err
		}
		return interruptible(cmd, func(ctx context.Context) error {
			client, err := c.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			return c.explain(run(&session{ctx, cmd, c, admin.New(client, c.timeout), client}, args))
		})
	}
	return cmd
}

func (c *connection) outputFlag(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&c.output, "output", "o", "table", "output `FORMAT`: table or json")
	_ = cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp))
}

func (c *connection) checkOutput() error {
	if c.output != "table" && c.output != "json" {
		return wrongUsage("invalid output format %q: use table or json", c.output)
	}
	return nil
}

// interruptGrace is how long a command may take to clean up after Ctrl-C.
const interruptGrace = time.Second

// interruptible runs f with a context that is canceled on Ctrl-C or SIGTERM. If f does not return soon after that,
// interruptible stops waiting for it: the process is about to exit, and a blocked network call must not delay the exit.
func interruptible(cmd *cobra.Command, f func(context.Context) error) error {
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
	case <-time.After(interruptGrace):
		return errInterrupted
	}
}

// print writes a result to standard output: v as JSON with -o json, and otherwise the output of the text function.
func (s *session) print(v any, text func(w *strings.Builder) error) error {
	return printResult(s.cmd, s.flags.output, v, text)
}

func printResult(cmd *cobra.Command, format string, v any, text func(w *strings.Builder) error) error {
	if format == "json" {
		return asOutputError(writeJSON(cmd.OutOrStdout(), v))
	}
	var b strings.Builder
	if err := text(&b); err != nil {
		return err
	}
	_, err := fmt.Fprint(cmd.OutOrStdout(), printableLines(b.String()))
	return asOutputError(err)
}

// notice prints a message that is not part of the result.
func (s *session) notice(format string, args ...any) {
	fmt.Fprintln(s.cmd.ErrOrStderr(), "gregor:", printableLines(fmt.Sprintf(format, args...)))
}

// printList prints a list: v as JSON with -o json, and otherwise the table returned by rows. n is the number of items;
// if it is 0, printList prints the notice "no WHAT" instead of an empty table.
func (s *session) printList(what string, n int, v any, rows func() *table) error {
	if n == 0 && s.flags.output != "json" {
		s.notice("no %s", what)
		return nil
	}
	return s.print(v, func(w *strings.Builder) error { return rows().write(w) })
}
