package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"mvdan.cc/sh/v3/interp"
	"mvdan.cc/sh/v3/syntax"
)

// shell runs a script in the language of Bash. When the container stops, the shell interrupts the command that is running.
func shell(args []string) error {
	var source io.Reader
	var name string
	switch {
	case len(args) >= 2 && args[0] == "-c":
		source = strings.NewReader(args[1])
		args = args[2:]
		if len(args) > 0 {
			name, args = args[0], args[1:]
		}
	case len(args) >= 1 && !strings.HasPrefix(args[0], "-"):
		file, err := os.Open(args[0])
		if err != nil {
			return err
		}
		defer file.Close()
		source, name, args = file, args[0], args[1:]
	default:
		return unsupported("sh -c COMMANDS, and sh FILE")
	}
	script, err := syntax.NewParser().Parse(source, name)
	if err != nil {
		return err
	}
	runner, err := interp.New(interp.StdIO(os.Stdin, os.Stdout, os.Stderr), interp.Params(append([]string{"--"}, args...)...))
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err = runner.Run(ctx, script)
	if ctx.Err() != nil {
		return exitStatus(128 + syscall.SIGTERM)
	}
	if status, ok := errors.AsType[interp.ExitStatus](err); ok {
		return exitStatus(status)
	}
	return err
}
