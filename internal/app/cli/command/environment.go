package command

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/setup"
)

// DefaultBootstrap is where commands connect if nothing else is set.
const DefaultBootstrap = "127.0.0.1:9092"

// Environment is what a command knows of its surroundings, apart from its arguments and its streams.
//
// A node that "gregor start" runs takes its settings from here. Its default directory, the keys of its bucket and the
// settings of Go's runtime come from the process, which a node has to itself.
type Environment struct {
	setup.Variables
	Defaults Addresses
}

// Addresses are the HOST:PORT addresses of a node on this machine.
type Addresses struct {
	Bootstrap, HTTP, Registry, Connect string
}

// ProcessEnvironment returns the environment of this process, with the addresses of a node that has no flags.
func ProcessEnvironment() Environment {
	return Environment{os.Environ(), Addresses{
		Bootstrap: DefaultBootstrap, HTTP: setup.DefaultHTTP, Registry: setup.RegistryAddress, Connect: setup.ConnectAddress}}
}

type environmentKey struct{}

// Context returns a context in which commands run with this environment.
func (e Environment) Context(parent context.Context) context.Context {
	return context.WithValue(parent, environmentKey{}, e)
}

// EnvironmentOf returns the environment of a running command. Like its streams, it is the process's unless the caller
// has given another.
func EnvironmentOf(cmd *cobra.Command) Environment {
	if e, ok := cmd.Root().Context().Value(environmentKey{}).(Environment); ok {
		return e
	}
	return ProcessEnvironment()
}

// configDir is os.UserConfigDir for this environment.
func (e Environment) configDir() (string, error) {
	home, dir := e.Get("HOME"), e.Get("XDG_CONFIG_HOME")
	usesXDG := dir != "" && runtime.GOOS != "darwin"
	switch {
	case usesXDG && !filepath.IsAbs(dir):
		return "", errors.New("path in $XDG_CONFIG_HOME is relative")
	case usesXDG:
		return dir, nil
	case home == "":
		return "", errors.New("$HOME is not defined")
	case runtime.GOOS == "darwin":
		return filepath.Join(home, "Library", "Application Support"), nil
	}
	return filepath.Join(home, ".config"), nil
}
