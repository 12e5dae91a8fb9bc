package worker

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
)

// stateDirOf returns a task's host.Host.StateDir. It uses hashes, since names can be long, or differ only in case.
func (o *Options) stateDirOf(id taskID) string {
	if o.StateDir == "" {
		return ""
	}
	return filepath.Join(o.StateDir, fmt.Sprintf("%s%.12x-%d", o.stateDirPrefix(), sha256.Sum256([]byte(id.Connector)), id.Task))
}

// stateDirPrefix tells the directories of this group's tasks from all else in Options.StateDir.
func (o *Options) stateDirPrefix() string {
	return fmt.Sprintf("task-%.4x-", sha256.Sum256([]byte(o.Group)))
}
