package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// ProbeFile is connect.Plugin.Probe for a file that need not exist yet. It does not open the file, which could create it, or wait on a pipe.
func ProbeFile(name string) (checked string, err error) {
	info, err := os.Stat(name)
	switch {
	case err == nil && info.IsDir():
		return "", fmt.Errorf("%s is a directory", name)
	case err == nil:
		return "the file " + name + " exists", nil
	case !errors.Is(err, fs.ErrNotExist):
		return "", err
	}
	if _, err := os.Stat(filepath.Dir(name)); err != nil {
		return "", err
	}
	return "the directory " + filepath.Dir(name) + " exists, but the file does not yet", nil
}
