package host

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// Restore describes the restore of a cluster into the data directory of its first node.
type Restore struct {
	Dir    string
	Target bucket.Store // as for node.Restore
	Bucket string       // the URL of the new cluster's bucket
	// Authority is a directory with ca.pem and ca.key. It takes precedence over the authority in an encrypted backup.
	Authority string
	// AdminPasswordFile gives the admin of a secure cluster a new password, as a new authority always does.
	AdminPasswordFile string
}

// Restored is the result of a restore.
type Restored struct {
	Cluster       string    `json:"cluster"`
	Time          time.Time `json:"time"`
	Topics        int       `json:"topics"`
	TieredObjects int       `json:"tiered_objects"`
	NewAuthority  bool      `json:"new_authority"`
	AdminSettings string    `json:"admin_settings,omitempty"` // the file with the admin's new password
	// NodeSettings are the broker configs that the old nodes had, and that each new node needs, too.
	NodeSettings map[string]string `json:"node_settings,omitempty"`
	Warnings     []string          `json:"warnings,omitempty"`
}

// Run restores a cut. The directory must be empty, missing, or that of an unfinished restore.
func (r Restore) Run(s *backup.Snapshot) (Restored, error) { return r.runOn(vfs.OS(false), s) }

func (r Restore) runOn(disk vfs.FS, s *backup.Snapshot) (Restored, error) {
	rt := loop.Real()
	done := Restored{Cluster: raft.NewClusterID(rt.Rand()), Time: s.Cut.Time(), Topics: s.Image.TopicCount(), TieredObjects: s.Image.ObjectCount()}
	if err := vfs.MkdirAllSync(disk, r.Dir); err != nil {
		return done, err
	}
	if err := node.CheckRestore(disk, r.Dir, s); err != nil {
		return done, fmt.Errorf("cannot restore into %s: %w", r.Dir, err)
	}
	lock, err := r.takeDirectory(disk)
	if err != nil {
		return done, err
	}
	defer lock.Close()
	if err := r.noteAttempt(disk, s, &done); err != nil {
		return done, err
	}
	done.noteSettings(s.Image)
	if err := done.chooseSchemaIDs(s, rt.Rand()); err != nil {
		return done, err
	}
	if s.Secure || r.Authority != "" { // first, so that the records are never served without logins
		if err := r.writeSecrets(s, &done); err != nil {
			return done, err
		}
		if err := markSecure(Config{FS: disk, Dir: r.Dir}); err != nil {
			return done, err
		}
	}
	err = node.Restore(node.Options{Runtime: rt, FS: disk, Dir: r.Dir, ClusterID: done.Cluster, Logger: slog.Default()}, s, r.Target)
	if err != nil {
		return done, fmt.Errorf("%w; repeat the command to continue", err)
	}
	return done, endRestore(disk, r.Dir)
}

// noteSettings leaves out the defaults for all brokers, which are restored with the metadata.
func (r *Restored) noteSettings(image *metadata.Image) {
	var known bool
	if r.NodeSettings, known = image.BackedUpSettings(); !known {
		r.Warnings = append(r.Warnings, "An earlier version has made the backup, so it lacks the nodes' settings. "+
			"Give the new nodes the old ones, above all those for retention.")
	}
	maps.DeleteFunc(r.NodeSettings, func(key, value string) bool {
		forAll, isSet := image.Config(metadata.BrokerResource, "", key)
		return isSet && forAll == value
	})
}

// chooseSchemaIDs gives the restore its number, which stands for a range of schema ids that no client can have seen.
func (r *Restored) chooseSchemaIDs(s *backup.Snapshot, random *rand.Rand) error {
	var schemas registry.Contents
	if err := s.ReadRecords(registry.Topic, schemas.Add); err != nil {
		return err
	}
	restores, deletions, highest := s.Image.Archive().Restores, controller.SchemaDeletions(s.Image), schemas.HighestID()
	suitable := func(n int) bool { return registry.SuitsRestore(n, restores, deletions, highest) }
	err := s.TakeRestoreNumber(suitable)
	if err == nil {
		return nil
	}
	const spread = 500
	for s.RestoreNumber = spread + random.IntN(spread); !suitable(s.RestoreNumber); {
		s.RestoreNumber++
	}
	r.Warnings = append(r.Warnings, fmt.Sprintf("New schema ids start at a random million, because the bucket cannot note the restore: %v", err))
	return nil
}
