package daemon

import (
	"fmt"
	"log/slog"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// warnOfFileSystems logs one warning for each type of file system that is no place for records that must last.
func warnOfFileSystems(logger *slog.Logger, dirs []string) {
	warned := map[vfs.Type]bool{}
	for _, dir := range dirs {
		system, err := vfs.TypeOf(dir)
		if err != nil || system.Risk() == "" || warned[system] { // the node reports a missing directory as offline
			continue
		}
		warned[system] = true
		logger.Warn("unsupported file system; for records that must last, use a disk with ext4, XFS or btrfs",
			"directory", dir, "file_system", string(system), "risk", system.Risk())
	}
}

// explainNoSpace adds the remedy to an error that a full disk has caused.
func explainNoSpace(err error) error {
	if !vfs.IsNoSpace(err) {
		return err
	}
	return fmt.Errorf("%w; %s", err, vfs.NoSpaceAdvice)
}
