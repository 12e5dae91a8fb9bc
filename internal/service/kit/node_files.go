package kit

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// FilesSetting is the node setting that supplies Files.Dir.
const FilesSetting = "connector.files.dir"

// Files limits which files of a node the settings of connectors and links may name. Those settings come from clients.
type Files struct {
	Users      string   // "connectors" or "links", for messages
	Dir        string   // empty if no file is allowed
	PluginPath []string // directories that are not allowed, even inside Dir
	Realms     string   // the node's krb5.conf, which settings get without naming it
	// Providers look up the values of placeholders.
	Providers map[string]func(path, key string) (string, error)
}

// Check returns an error if settings may not name a file. An empty name means no file and is always allowed.
func (f Files) Check(name string) error {
	switch {
	case name == "" || f.Dir == string(filepath.Separator) && len(f.PluginPath) == 0:
		return nil
	case f.Dir == "":
		return errors.New(f.Users + " may not use files on this node; put the files in a directory and specify it in the node setting " + FilesSetting)
	}
	// Check the resolved path, because a symbolic link could lead to any file.
	_, missing := os.Lstat(name) // first, because the file can appear meanwhile
	path, err := realPath(name)
	if err != nil && errors.Is(missing, fs.ErrNotExist) { // a connector may create the file
		path, err = realPath(filepath.Dir(name))
		path = filepath.Join(path, filepath.Base(name))
	}
	if err != nil {
		return fmt.Errorf("%s may only use files in %s: %w", f.Users, f.Dir, err)
	}
	contains := func(dir string) bool { return isInside(path, dir) }
	if slices.ContainsFunc(f.PluginPath, contains) {
		return errors.New(f.Users + " may not use the programs in plugin.path")
	}
	if !contains(f.Dir) {
		return fmt.Errorf("%s may only use files in %s", f.Users, f.Dir)
	}
	return nil
}

// isInside reports whether a resolved path is dir or below it. It compares files, not names, because a disk can ignore case.
func isInside(path, dir string) bool {
	wanted, err := os.Stat(dir)
	if err != nil {
		return false
	}
	for {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, wanted) {
			return true
		}
		parent := filepath.Dir(path)
		if parent == path {
			return false
		}
		path = parent
	}
}

// realPath returns the absolute path of a file, with symbolic links resolved.
func realPath(name string) (string, error) {
	path, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// placeholder matches ${provider:path:key} and ${provider:key}.
var placeholder = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\$\{([^}:]+):(?:([^}]*):)?([^}:]*)\}`)
})

// Provide replaces the placeholders in a value. secrets contains the resolved values.
func (f Files) Provide(value string) (result string, secrets []string, failure error) {
	result = placeholder().ReplaceAllStringFunc(value, func(match string) string {
		parts := placeholder().FindStringSubmatch(match)
		provider := f.Providers[parts[1]]
		if provider == nil {
			return match
		}
		resolved, err := "", f.Check(parts[2])
		if err == nil {
			resolved, err = provider(parts[2], parts[3])
		}
		if err != nil {
			failure = err
		}
		secrets = append(secrets, resolved)
		return resolved
	})
	return result, secrets, failure
}

// FromProperties returns a value from a properties file.
func FromProperties(path, key string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	parsed, err := config.ParseProperties(b)
	if err != nil {
		return "", fmt.Errorf("%s is not a properties file", path) // err quotes the file, which may hold secrets
	}
	value, ok := parsed[key]
	if !ok {
		return "", fmt.Errorf("%s has no key %q", path, key)
	}
	return value, nil
}

// ProviderNames returns the providers that the placeholders in a value name.
func ProviderNames(value string) (names []string) {
	if !strings.Contains(value, "${") {
		return nil
	}
	for _, parts := range placeholder().FindAllStringSubmatch(value, -1) {
		names = append(names, parts[1])
	}
	return names
}

func fromDirectory(path, key string) (string, error) {
	if key != filepath.Base(key) {
		return "", fmt.Errorf("invalid file name %q", key)
	}
	return textfile.Read(filepath.Join(path, key), textfile.Unchanged)
}

func fromEnvironment(_, key string) (string, error) {
	value, ok := os.LookupEnv(key)
	if !ok {
		return "", fmt.Errorf("the environment variable %s is not set", key)
	}
	return value, nil
}
