package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
)

// SecretsName is the name of the secrets directory within the data directory.
const SecretsName = "secrets"

// PackageDir is the data directory of the node that the deb and rpm packages install.
const PackageDir = "/var/lib/gregor"

// DefaultDataDir returns the data directory that a node uses when started without flags.
func (v Variables) DefaultDataDir() (string, error) {
	if own := v.Get("GREGOR_DATA_DIR"); own != "" {
		o, _, err := Options{DataDir: own, KafkaEnv: v.inImage(), Environ: v}.PlaceData()
		return o.DataDir, err
	}
	return v.userDataDir()
}

// addLogDirs adds entries to log.dirs, after the data directory.
func addLogDirs(static config.Static, more []string) error {
	if len(more) == 0 {
		return nil
	}
	l := config.Layers{Static: static.Layer()}
	first, err := DataDir(l)
	if err != nil {
		return err
	}
	others, err := MoreDirs(l)
	static["log.dirs"] = strings.Join(slices.Concat([]string{first}, others, more), ",")
	return err
}

// MoreDirs returns the entries of log.dirs after the first one, which is the data directory.
func MoreDirs(l config.Layers) (dirs []string, err error) {
	for _, dir := range l.List("log.dirs") {
		if dir, err = filepath.Abs(dir); err != nil {
			return nil, err
		}
		if slices.Contains(dirs, dir) {
			return nil, fmt.Errorf("log.dirs lists %s twice", dir)
		}
		dirs = append(dirs, dir)
	}
	return dirs[min(1, len(dirs)):], nil
}

// DataDir returns the configured data directory, or the default one.
func DataDir(l config.Layers) (string, error) {
	if dirs := l.List("log.dirs"); len(dirs) > 0 {
		return filepath.Abs(dirs[0])
	}
	return Variables(os.Environ()).userDataDir()
}

func (v Variables) userDataDir() (string, error) {
	if base := v.Get("XDG_DATA_HOME"); base != "" {
		return filepath.Join(base, "gregor"), nil
	}
	if home := v.Get("HOME"); home != "" {
		return filepath.Join(home, ".local", "share", "gregor"), nil
	}
	return filepath.Abs("gregor-data")
}

// Exists reports whether a file exists on the real disk.
func Exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
