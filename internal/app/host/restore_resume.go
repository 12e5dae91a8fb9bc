package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/raft"
)

// A restore may copy tiered objects for hours. It therefore notes its new cluster id in the data directory, and a later attempt
// copies only what that cluster's directory in the bucket lacks. The local files are written again.
//
// That also works for a later moment of the same backup, whose sweeps know that the surplus objects are dead. Any other attempt
// needs a new id. A restore deletes nothing in a bucket, so it names the directories that it has given up.

const (
	// restoringDir exists from the first write of a restore until its metadata is complete.
	restoringDir    = "gregor-restore.unfinished"
	maxAttemptBytes = 1 << 20
)

// attempt is what an unfinished restore has begun.
type attempt struct {
	Cluster string        `json:"cluster"`
	Source  string        `json:"source"`
	Step    backup.Number `json:"step"`
	Bucket  string        `json:"bucket"`
	Claim   string        `json:"claim"` // "" if there are no tiered objects
	// Abandoned has a warning for each earlier attempt whose copies are of no use.
	Abandoned []string `json:"abandoned,omitempty"`
}

func (a attempt) continues(earlier attempt) bool {
	samePlaces := a.Source == earlier.Source && a.Bucket == earlier.Bucket && a.Claim == earlier.Claim
	return samePlaces && a.Step >= earlier.Step
}

// hasUnfinishedRestore reports whether a restore has begun in a directory, and has not written the metadata.
func hasUnfinishedRestore(disk vfs.FS, dir string) (bool, error) {
	if _, err := disk.List(path.Join(dir, restoringDir)); err != nil {
		return false, nil // whoever uses the directory next explains why it cannot be read
	}
	_, isFormatted, err := raft.Identify(disk, path.Join(dir, "metadata"))
	if err != nil {
		return false, err
	}
	if isFormatted { // the restore was interrupted in its last step
		return false, endRestore(disk, dir)
	}
	return true, nil
}

func endRestore(disk vfs.FS, dir string) error {
	return errors.Join(disk.RemoveAll(path.Join(dir, restoringDir)), disk.SyncDir(dir))
}

// refuseUnfinishedRestore keeps a node from founding an empty cluster where the user expects the restored one.
func refuseUnfinishedRestore(c Config) error {
	unfinished, err := hasUnfinishedRestore(c.FS, c.Dir)
	if unfinished {
		return fmt.Errorf("the restore into %s has not finished: repeat \"gregor restore\" to resume it", c.Dir)
	}
	return err
}

// takeDirectory locks the data directory, and removes the local files of an earlier attempt.
func (r Restore) takeDirectory(disk vfs.FS) (io.Closer, error) {
	names, err := disk.List(r.Dir)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return nil, fmt.Errorf("check that %s is empty: %w", r.Dir, err)
	}
	unfinished, err := hasUnfinishedRestore(disk, r.Dir)
	if err != nil {
		return nil, err
	}
	if !unfinished && slices.ContainsFunc(names, func(name string) bool { return name != "lost+found/" }) {
		return nil, fmt.Errorf("%s is not empty: restore into a new directory", r.Dir)
	}
	if !unfinished {
		if err := vfs.MkdirAllSync(disk, path.Join(r.Dir, restoringDir)); err != nil {
			return nil, err
		}
	}
	lock, err := disk.Lock(path.Join(r.Dir, restoringDir, "lock"))
	if err != nil {
		return nil, fmt.Errorf("check that no other restore into %s is running: %w", r.Dir, err)
	}
	for _, name := range []string{"logs", "metadata", setup.SecretsName, secureFile} {
		if err := disk.RemoveAll(path.Join(r.Dir, name)); err != nil {
			return nil, errors.Join(err, lock.Close())
		}
	}
	return lock, nil
}

// noteAttempt stores the new cluster's id. It first replaces that by the id of an earlier attempt whose copies are of use.
func (r Restore) noteAttempt(disk vfs.FS, s *backup.Snapshot, done *Restored) error {
	name := path.Join(r.Dir, restoringDir, "attempt.json")
	var earlier attempt
	text, err := vfs.ReadFile(disk, name, maxAttemptBytes)
	if err == nil {
		err = json.Unmarshal(text, &earlier)
	}
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return fmt.Errorf("read %s: %w; restore into a new directory", name, err)
	}
	next := attempt{Cluster: done.Cluster, Source: s.Cluster(), Step: s.Cut.Number, Bucket: r.Bucket, Abandoned: earlier.Abandoned}
	if s.Image.ObjectCount() > 0 {
		next.Claim = s.Image.Archive().Claim
	}
	switch {
	case earlier.Claim == "": // it has copied nothing
	case next.continues(earlier):
		next.Cluster = earlier.Cluster
	default:
		next.Abandoned = append(next.Abandoned, fmt.Sprintf("An attempt for another restore point or bucket may have left records in %s. "+
			"Delete %s/ and clusters/%[2]s/ there.", earlier.Bucket, earlier.Cluster))
	}
	done.Cluster = next.Cluster
	done.Warnings = append(done.Warnings, next.Abandoned...)
	text, _ = json.Marshal(next) // it has only strings and a number
	return vfs.WriteFile(disk, name, text)
}
