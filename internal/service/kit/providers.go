package kit

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// lookup returns the value of a placeholder.
type lookup = func(path, key string) (string, error)

// Provider returns what one of Kafka's classes for config.providers does, within the limits that the settings give it.
func Provider(name string, settings map[string]string) (func(path, key string) (string, error), error) {
	prefix := "config.providers." + name + "."
	class := strings.TrimSpace(settings[prefix+"class"])
	paths, pattern := prefix+"param.allowed.paths", prefix+"param.allowlist.pattern"
	switch class[strings.LastIndexByte(class, '.')+1:] {
	case "FileConfigProvider":
		return withinPaths(FromProperties, paths, settings[paths], func(path, _ string) string { return path }), nil
	case "DirectoryConfigProvider":
		return withinPaths(fromDirectory, paths, settings[paths], func(path, key string) string { return filepath.Join(path, key) }), nil
	case "EnvVarConfigProvider":
		if expression, isLimited := settings[pattern]; isLimited {
			return matchingVariables(pattern, strings.TrimSpace(expression))
		}
		return fromEnvironment, nil
	}
	return nil, fmt.Errorf("%sclass: unknown class %q; use FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider", prefix, class)
}

func withinPaths(provide lookup, setting, list string, fileOf func(path, key string) string) lookup {
	allowed := config.SplitList(list)
	if len(allowed) == 0 {
		return provide
	}
	return func(path, key string) (string, error) {
		file, err := realPath(fileOf(path, key))
		if err != nil || !slices.ContainsFunc(allowed, func(dir string) bool { return isInside(file, dir) }) {
			return "", fmt.Errorf("%s is not a file in the paths that %s allows", fileOf(path, key), setting)
		}
		return provide(filepath.Clean(path), key) // the path that was checked: ".." after a symbolic link leads elsewhere
	}
}

func matchingVariables(setting, expression string) (lookup, error) {
	allowed, err := regexp.Compile("^(?:" + expression + ")$")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	return func(path, key string) (string, error) {
		if !allowed.MatchString(key) {
			return "", fmt.Errorf("%s does not allow the environment variable %s", setting, key)
		}
		return fromEnvironment(path, key)
	}, nil
}

// Provided returns one value of a file of this machine, with the placeholders of the file's config.providers replaced.
// Never pass it settings that a client has sent.
func Provided(file map[string]string, key string) (value string, err error) {
	files := Files{Dir: string(os.PathSeparator), Providers: map[string]lookup{}}
	for _, name := range ProviderNames(file[key]) {
		if !slices.Contains(config.SplitList(file["config.providers"]), name) {
			continue
		}
		if files.Providers[name], err = Provider(name, file); err != nil {
			return "", err
		}
	}
	value, _, err = files.Provide(file[key])
	return value, err
}

// ProvideAll is like Provided, for the keys that the caller uses.
func ProvideAll(file map[string]string, isUsed func(key string) bool) (resolved map[string]string, err error) {
	resolved = maps.Clone(file)
	for _, key := range slices.Sorted(maps.Keys(file)) {
		if !isUsed(key) {
			continue
		}
		if resolved[key], err = Provided(file, key); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	return resolved, nil
}

// IsConnectionKey reports whether a key of a client's properties says where or how to connect.
func IsConnectionKey(key string) bool {
	prefix, _, _ := strings.Cut(key, ".")
	return key == "bootstrap.servers" || key == "basic.auth.user.info" || prefix == "security" || prefix == "sasl" || prefix == "ssl"
}
