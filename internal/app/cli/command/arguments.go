package command

import (
	"errors"
	"fmt"
	"math/big"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// ArgumentFlag adds a hidden flag as an alternative to a command's positional arguments, so that users can write
// "--topic t" instead of "t", as in Kafka's own tools.
func ArgumentFlag(c *cobra.Command, name string, complete cobra.CompletionFunc) *cobra.Command {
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

// Family sets up a command that only groups subcommands. When run without a subcommand, it prints its help.
func Family(c *cobra.Command, members ...*cobra.Command) *cobra.Command {
	c.AddCommand(members...)
	c.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return UnknownCommand(cmd, args[0])
	}
	c.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return c
}

// UnknownCommand returns the error for a subcommand that does not exist.
func UnknownCommand(parent *cobra.Command, name string) error {
	var names []string
	for _, m := range parent.Commands() {
		if m.IsAvailableCommand() {
			names = append(names, m.Name())
		}
	}
	path := parent.CommandPath()
	program, tried, _ := strings.Cut(path+" "+name, " ")
	if meant, ok := synonyms[tried]; ok {
		return WrongUsage("unknown command %q: did you mean %q?", path+" "+name, program+" "+meant)
	}
	if near := config.Nearest(name, names); near != "" {
		return WrongUsage("unknown command %q: did you mean %q?", path+" "+name, path+" "+near)
	}
	if len(names) == 0 {
		return WrongUsage("unknown command %q: %q has no subcommands", path+" "+name, path)
	}
	return WrongUsage("unknown command %q; available: %s", path+" "+name, strings.Join(names, ", "))
}

// ExplainFlagValue rewrites errors about invalid numbers and booleans, because pflag says of a number that is too large that it is none.
func ExplainFlagValue(err error) error {
	invalid, isInvalid := errors.AsType[*pflag.InvalidValueError](err)
	if !isInvalid {
		return err
	}
	flag, text := invalid.GetFlag(), invalid.GetValue()
	switch strings.TrimRight(flag.Value.Type(), "0123456789") {
	case "bool":
		return fmt.Errorf("--%s must be true or false, not %q", flag.Name, text)
	case "int", "uint", "float":
		if _, isInteger := new(big.Int).SetString(text, 0); isInteger {
			return fmt.Errorf("%q is out of range for --%s", text, flag.Name)
		}
		return fmt.Errorf("--%s must be a number, not %q", flag.Name, text)
	}
	return err
}

// HideDefaults keeps the help from showing defaults such as -1, which only mean that a flag is not set. It sets the
// default shown in the help to 0, which pflag omits.
func HideDefaults(f *pflag.FlagSet, names ...string) {
	for _, name := range names {
		f.Lookup(name).DefValue = "0"
	}
}

// Exactly checks the number of arguments. The parameter "what" describes the arguments,
// such as "topic name", for the error that reports a missing one.
func Exactly(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < n {
			return fmt.Errorf("missing %s", what)
		}
		return AtMost(n)(nil, args)
	}
}

// AtLeast is like Exactly, but allows further arguments.
func AtLeast(n int, what string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < n {
			return fmt.Errorf("missing %s", what)
		}
		return nil
	}
}

// AtMost allows up to n arguments.
func AtMost(n int) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) > n {
			return fmt.Errorf("unexpected argument %q", args[n])
		}
		return nil
	}
}

// NoArguments allows no arguments.
func NoArguments(_ *cobra.Command, args []string) error { return AtMost(0)(nil, args) }

// DidYouMean returns a suggestion to append to an error, or "".
func DidYouMean(word string, names []string) string {
	if near := config.Nearest(word, names); near != "" {
		return `: did you mean "` + near + `"?`
	}
	return ""
}

// NewPassword reads a password that is going to be stored. Clients send passwords as UTF-8, so other bytes are an
// error.
func NewPassword(data []byte) (string, error) {
	if _, err := textfile.Decode(data); err != nil {
		return "", err
	}
	return textfile.Password(data)
}
