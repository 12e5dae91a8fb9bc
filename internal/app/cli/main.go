// Package cli implements the gregor command line.
//
// Results go to standard output; notices, progress and errors go to standard error. With -o json, standard output is
// JSON and nothing else. The exit status is 0 only if the command did what it was asked to do.
//
// Most commands are clients for any Kafka cluster. Package internal/service/admin queries and modifies the cluster on their
// behalf; this package contains their flags, tables and messages. Commands such as start, dump and context work
// locally.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Main runs a command line and returns the exit status.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if len(args) == 1 && args[0] == ChildCommand {
		return report(serveConnectors(), stderr)
	}
	var root *cobra.Command
	if len(args) > 0 && args[0] == "start" {
		root = newRoot(startCommand()) // building the other commands would delay the start by a few milliseconds
	} else {
		root = newRoot(allCommands()...)
	}
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	if len(args) > 0 && args[0] == cobra.ShellCompRequestCmd {
		plainUsages(root)
	}
	return report(root.ExecuteContext(context.Background()), stderr)
}

const (
	statusFailed = 1
	statusUsage  = 2
)

// report prints an error and returns the exit status. Errors combined with errors.Join are printed one per line.
func report(err error, stderr io.Writer) int {
	if err == nil || isReaderGone(err) {
		return 0
	}
	var exit exitError
	if errors.As(err, &exit) {
		if exit.error != nil {
			fmt.Fprintln(stderr, "gregor:", printableLines(exit.error.Error()))
		}
		return exit.status
	}
	if all := joinedErrors(err); all != nil {
		status := 0
		for _, one := range all {
			status = max(status, report(one, stderr))
		}
		return status
	}
	fmt.Fprintln(stderr, "gregor:", printableLines(err.Error()))
	var usage usageError
	if errors.As(err, &usage) {
		return statusUsage
	}
	return statusFailed
}

// joinedErrors returns the errors that were combined with errors.Join, or nil. fmt.Errorf with several %w also combines
// errors, but it adds text of its own, which must not be lost.
func joinedErrors(err error) []error {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return nil
	}
	var lines []string
	for _, one := range joined.Unwrap() {
		lines = append(lines, one.Error())
	}
	if strings.Join(lines, "\n") != err.Error() {
		return nil
	}
	return joined.Unwrap()
}

// exitError ends the command with the given status. Its error may be nil if there is nothing left to print.
type exitError struct {
	status int
	error
}

func (e exitError) Error() string { return fmt.Sprint("exit status ", e.status) }

// usageError is an error in the command line itself.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func wrongUsage(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// sections groups the commands in the top-level help.
var sections = []struct {
	title    string
	commands []string
}{
	{"Run a node:", []string{"start", "health", "doctor", "support"}},
	{"Work with records:", []string{"topic", "produce", "consume", "group", "txn", "schema", "registry", "connect",
		"connector"}},
	{"Operate a cluster:", []string{"status", "console", "cluster", "partition", "config", "user", "role", "quota",
		"bench", "dump"}},
	{"Other commands:", []string{"context", "generate", "completion", "version"}},
}

func allCommands() []*cobra.Command {
	return []*cobra.Command{
		startCommand(), statusCommand(), healthCommand(), topicCommand(), partitionCommand(), produceCommand(),
		consumeCommand(), groupCommand(), txnCommand(), schemaCommand(), connectorCommand(), connectCommand(),
		registryCommand(), consoleCommand(), doctorCommand(), supportCommand(), generateCommand(), configCommand(),
		clusterCommand(), userCommand(), roleCommand(), quotaCommand(), contextCommand(), benchCommand(), dumpCommand(),
		versionCommand(),
	}
}

func newRoot(commands ...*cobra.Command) *cobra.Command {
	root := commandFamily(&cobra.Command{
		Use:   "gregor",
		Short: "Run and use Kafka clusters",
		Long: `Gregor is Apache Kafka as a single binary. "gregor start" runs a node; the other commands are clients for any Kafka cluster.

Client commands connect to the first of these that is set: -b HOST:PORT, $GREGOR_BOOTSTRAP, or the current context
("gregor context"). The default is 127.0.0.1:9092.

Exit status: 0 on success, 1 on failure, 2 for a usage error.`,
		Example: `  gregor start
  gregor topic create words
  gregor produce words < /usr/share/dict/words
  gregor consume words --exit-at-end | wc -l
  gregor status`,
		SilenceUsage:  true,
		SilenceErrors: true,
	}, commands...)
	root.Flags().BoolP("version", "v", false, "print the version")
	showHelp := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if version, err := cmd.Flags().GetBool("version"); err != nil || !version {
			return showHelp(cmd, args)
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "gregor", softwareVersion())
		return err
	}
	root.SetFlagErrorFunc(flagError)
	root.SetHelpCommand(helpCommand())
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), helpText(cmd)) })
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			commandFamily(c)
			c.Short = "Generate shell completion for bash, zsh, fish or PowerShell"
			c.Long = ""
			c.Example = "  source <(gregor completion bash)\n  gregor completion zsh > \"${fpath[1]}/_gregor\""
		}
	}
	for _, section := range sections {
		root.AddGroup(&cobra.Group{ID: section.title, Title: section.title})
		for _, c := range root.Commands() {
			if slices.Contains(section.commands, c.Name()) {
				c.GroupID = section.title
			}
		}
	}
	root.SetGlobalNormalizationFunc(kafkaFlagNames)
	markUsageErrors(root)
	return root
}

// kafkaFlagNames accepts the flag names used by Kafka's own tools. Flags that correspond to positional arguments in
// gregor, such as --topic, are added by argumentFlag.
func kafkaFlagNames(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	if ours, ok := kafkaFlags[name]; ok {
		name = ours
	}
	return pflag.NormalizedName(name)
}

// kafkaFlags maps flag names in Kafka's own tools to their gregor equivalents.
var kafkaFlags = map[string]string{
	"bootstrap-server":   "bootstrap",
	"replication-factor": "replication",
	"max-messages":       "count",
	"consumer.config":    "command-config",
	"producer.config":    "command-config",
}

// argumentFlag adds a hidden flag as an alternative to a command's positional arguments, so that users can write
// "--topic t" instead of "t", as in Kafka's own tools.
func argumentFlag(c *cobra.Command, name string, complete cobra.CompletionFunc) *cobra.Command {
	var values []string
	c.Flags().StringArrayVar(&values, name, nil, "same as a positional argument")
	_ = c.Flags().MarkHidden(name)
	_ = c.RegisterFlagCompletionFunc(name, complete)
	check, run := c.Args, c.RunE
	all := func(args []string) []string { return append(values[:len(values):len(values)], args...) }
	c.Args = func(cmd *cobra.Command, args []string) error { return check(cmd, all(args)) }
	c.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd, all(args)) }
	return c
}

// commandFamily sets up a command that only groups subcommands. When run without a subcommand, it prints its help.
func commandFamily(c *cobra.Command, members ...*cobra.Command) *cobra.Command {
	c.AddCommand(members...)
	c.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return unknownCommand(cmd, args[0])
	}
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return c
}

func unknownCommand(parent *cobra.Command, name string) error {
	var names []string
	for _, m := range parent.Commands() {
		if m.IsAvailableCommand() {
			names = append(names, m.Name())
		}
	}
	path := parent.CommandPath()
	if near := config.Nearest(name, names); near != "" {
		return wrongUsage("unknown command %q: did you mean %q?", path+" "+name, path+" "+near)
	}
	if len(names) == 0 {
		return wrongUsage("unknown command %q: %q has no subcommands", path+" "+name, path)
	}
	return wrongUsage("unknown command %q; available: %s", path+" "+name, strings.Join(names, ", "))
}

// markUsageErrors turns errors about the number of arguments into usage errors, for c and all its subcommands.
func markUsageErrors(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			var usage usageError
			if err == nil || errors.As(err, &usage) {
				return err
			}
			return wrongUsage("%w. Usage: %s", err, cmd.UseLine())
		}
	}
	for _, m := range c.Commands() {
		markUsageErrors(m)
	}
}

func flagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "" {
		var names []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		for _, name := range slices.Sorted(maps.Keys(kafkaFlags)) {
			if cmd.Flags().Lookup(name) != nil {
				names = append(names, name)
			}
		}
		if near := config.Nearest(unknown.GetSpecifiedName(), names); near != "" {
			return wrongUsage("%w: did you mean --%s?", err, near)
		}
	}
	return wrongUsage("%w; run %q for the flags", explainFlagValue(err), cmd.CommandPath()+" --help")
}

// explainFlagValue rewrites errors about invalid numbers and booleans, because their messages mention strconv
// functions.
func explainFlagValue(err error) error {
	var invalid *pflag.InvalidValueError
	var number *strconv.NumError
	switch {
	case !errors.As(err, &invalid) || !errors.As(err, &number):
		return err
	case errors.Is(number, strconv.ErrRange):
		return fmt.Errorf("%q is out of range for --%s", invalid.GetValue(), invalid.GetFlag().Name)
	case invalid.GetFlag().Value.Type() == "bool":
		return fmt.Errorf("--%s must be true or false, not %q", invalid.GetFlag().Name, invalid.GetValue())
	}
	return fmt.Errorf("--%s must be a number, not %q", invalid.GetFlag().Name, invalid.GetValue())
}

// hideDefaults keeps the help from showing defaults such as -1, which only mean that a flag is not set. It sets the
// default shown in the help to 0, which pflag omits.
func hideDefaults(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		f.Lookup(name).DefValue = "0"
	}
}

// exactly, atLeast, atMost and noArguments check the number of arguments. The parameter "what" describes the arguments,
// such as "topic name", for the error that reports a missing one.
func exactly(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < n {
			return fmt.Errorf("missing %s", what)
		}
		return atMost(n)(nil, args)
	}
}

func atLeast(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < n {
			return fmt.Errorf("missing %s", what)
		}
		return nil
	}
}

func atMost(n int) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > n {
			return fmt.Errorf("unexpected argument %q", args[n])
		}
		return nil
	}
}

func noArguments(_ *cobra.Command, args []string) error { return atMost(0)(nil, args) }
