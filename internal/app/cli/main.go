// Package cli implements the gregor command line.
//
// Results go to standard output; notices, progress and errors go to standard error. With -o json, standard output is
// JSON and nothing else. The exit status is 0 only if the command did what it was asked to do.
//
// This package assembles the commands and prints their help. Packages records, query and manage have the clients for any Kafka
// cluster, package serve has the commands that run or examine a server, and package command has what they all share.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/cli/manage"
	"github.com/gregorhq/gregor/internal/app/cli/query"
	"github.com/gregorhq/gregor/internal/app/cli/records"
	"github.com/gregorhq/gregor/internal/app/cli/serve"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Main runs a command line and returns the exit status.
func Main(connectors serve.Connectors, env command.Environment, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if serve.IsChild(args) {
		return report(serve.Child(connectors, args), stderr)
	}
	root := newRoot(commandsFor(connectors, args)...)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	if len(args) > 0 && args[0] == cobra.ShellCompRequestCmd {
		command.PlainUsages(root)
	}
	return report(root.ExecuteContext(env.Context(context.Background())), stderr)
}

// Root returns the tree of all commands. Tests use it to list the commands and flags, and to run a node that a context
// stops.
func Root(connectors serve.Connectors) *cobra.Command { return newRoot(allCommands(connectors)...) }

// report prints an error and returns the exit status. Errors combined with errors.Join are printed one per line.
func report(err error, stderr io.Writer) int {
	if err == nil || command.IsReaderGone(err) {
		return 0
	}
	var exit command.ExitError
	if errors.As(err, &exit) {
		if exit.Err != nil {
			fmt.Fprintln(stderr, "gregor:", command.PrintableLines(exit.Err.Error()))
		}
		return exit.Status
	}
	if all := joinedErrors(err); all != nil {
		status := 0
		for _, one := range all {
			status = max(status, report(one, stderr))
		}
		return status
	}
	fmt.Fprintln(stderr, "gregor:", command.PrintableLines(err.Error()))
	var usage command.UsageError
	if errors.As(err, &usage) {
		return command.StatusUsage
	}
	return command.StatusFailed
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

// sections groups the commands in the top-level help.
var sections = []struct {
	title    string
	commands []string
}{
	{"Run a node:", []string{"start", "health", "doctor", "support"}},
	{"Work with records:", []string{"topic", "produce", "consume", "sql", "group", "streams", "txn", "schema", "registry",
		"connect", "connector"}},
	{"Operate a cluster:", []string{"status", "top", "flow", "console", "cluster", "link", "backup", "restore", "trash", "partition", "config",
		"user", "role", "quota", "acl", "export", "apply", "bench", "dump"}},
	{"Other commands:", []string{"context", "generate", "completion", "version"}},
}

// builders returns the function that builds each top-level command.
func builders(connectors serve.Connectors) map[string]func() *cobra.Command {
	return map[string]func() *cobra.Command{
		"start":   func() *cobra.Command { return serve.Start(connectors) },
		"connect": func() *cobra.Command { return serve.Connect(connectors) },

		"registry": serve.Registry, "console": serve.Console, "doctor": serve.Doctor, "support": serve.Support,
		"restore": serve.Restore, "dump": serve.Dump, "backup": backupCommand,
		"produce": records.Produce, "consume": records.Consume, "bench": records.Bench, "sql": query.SQL,
		"status": manage.Status, "top": manage.Top, "health": manage.Health, "cluster": manage.Cluster, "link": manage.Link,
		"topic": manage.Topic, "partition": manage.Partition, "config": manage.Config, "group": manage.Group,
		"txn": manage.Txn, "streams": manage.Streams, "schema": manage.Schema, "connector": manage.Connector,
		"user": manage.User, "role": manage.Role, "quota": manage.Quota, "acl": manage.ACL,
		"export": manage.Export, "apply": manage.Apply, "trash": manage.Trash, "flow": manage.Flow,
		"context": command.Context, "generate": generateCommand, "version": versionCommand,
	}
}

func backupCommand() *cobra.Command {
	backup := manage.Backup()
	backup.AddCommand(serve.BackupVerify())
	return backup
}

func allCommands(connectors serve.Connectors) (all []*cobra.Command) {
	byName := builders(connectors)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name]())
	}
	return all
}

// commandsFor returns the commands that a command line needs. Building all takes milliseconds, and cobra never frees
// a command whose flags have completions.
func commandsFor(connectors serve.Connectors, args []string) []*cobra.Command {
	if len(args) > 0 && args[0] != "generate" { // "generate man" describes all commands
		if build := builders(connectors)[args[0]]; build != nil {
			return []*cobra.Command{build()}
		}
	}
	return allCommands(connectors)
}

func newRoot(commands ...*cobra.Command) *cobra.Command {
	root := command.Family(&cobra.Command{
		Use:   "gregor",
		Short: "Run and use Kafka clusters",
		Long: `Gregor is Apache Kafka as a single binary. "gregor start" runs a node; most other commands are clients for any Kafka cluster.

Client commands connect to the first of these that is set: -b, --context or --command-config; $GREGOR_CLIENT or
$GREGOR_BOOTSTRAP; the current context ("gregor context"). Otherwise, they log in as the admin if a secure node runs on
this machine. The default is 127.0.0.1:9092.

` + exitStatusHelp(),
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
		_, err := fmt.Fprintln(cmd.OutOrStdout(), "gregor", command.SoftwareVersion())
		return err
	}
	root.SetFlagErrorFunc(flagError)
	root.SetHelpCommand(helpCommand())
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), helpText(cmd)) })
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			command.Family(c)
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

func exitStatusHelp() string {
	text := "Exit status:"
	for _, row := range command.ExitStatuses {
		text += fmt.Sprintf("\n  %d  %s", row.Status, row.Meaning)
	}
	return text
}

// kafkaFlagNames accepts the flag names used by Kafka's own tools. Flags that correspond to positional arguments in
// gregor, such as --topic, are added by command.ArgumentFlag.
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

// markUsageErrors turns errors about the number of arguments into usage errors, for c and all its subcommands.
func markUsageErrors(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(cmd *cobra.Command, args []string) error {
			err := check(cmd, args)
			var usage command.UsageError
			if err == nil || errors.As(err, &usage) {
				return err
			}
			return command.WrongUsage("%w. Usage: %s", err, cmd.UseLine())
		}
	}
	for _, m := range c.Commands() {
		markUsageErrors(m)
	}
}

func flagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 {
		return command.UnknownCommand(cmd, words[0]) // the flag may well belong to the command that the user meant
	}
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
			return command.WrongUsage("%w: did you mean --%s?", err, near)
		}
	}
	return command.WrongUsage("%w; run %q for the flags", command.ExplainFlagValue(err), cmd.CommandPath()+" --help")
}
