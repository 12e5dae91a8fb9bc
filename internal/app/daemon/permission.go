package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// explainPermission replaces an error about a file in a data directory that the process may not use with one that names
// the user and the remedy. Other errors are only consequences of that one, so it leaves them out.
func explainPermission(err error, dirs []string, inImage bool) error {
	var denied *fs.PathError
	if !errors.As(err, &denied) || !errors.Is(denied, fs.ErrPermission) {
		return err
	}
	name := strconv.Itoa(os.Geteuid())
	if u, err := user.LookupId(name); err == nil {
		name = u.Username
	}
	for _, dir := range dirs {
		if inside, _ := filepath.Rel(dir, denied.Path); inside == "" || strings.HasPrefix(inside, "..") {
			continue
		}
		if inImage {
			return fmt.Errorf(`%w: the node runs as user %d, who must own %s; on the host, run "chown -R %[2]d DIRECTORY" for the `+
				`directory that you mount there, or start the container with --user OWNER`, denied, os.Geteuid(), dir)
		}
		quoted := strings.TrimPrefix(diagnose.Command(dir), "gregor ")
		return fmt.Errorf("%w: the node runs as user %s, who must own the data directory; as root, run: "+
			"mkdir -p %[3]s && chown -R %[2]s %[3]s && chmod -R u+rwX %[3]s", denied, name, quoted)
	}
	return err
}
