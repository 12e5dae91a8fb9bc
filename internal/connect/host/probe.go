package host

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// ProbeFile is connect.Plugin.Probe for a file that need not exist yet. It does not open the file, which could create it,
// or wait on a pipe.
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
	return "the connector may use " + name + ", which does not yet exist", nil
}
