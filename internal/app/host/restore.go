package host

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Restore describes the restore of a cluster into the data directory of its first node.
type Restore struct {
	Dir    string
	Target bucket.Store // as for node.Restore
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
}

// Run restores a cut. The directory must be empty or missing.
func (r Restore) Run(s *backup.Snapshot) (Restored, error) {
	rt, disk := loop.Real(), vfs.OS(false)
	done := Restored{Cluster: raft.NewClusterID(rt.Rand()), Time: s.Cut.Time(), Topics: s.Image.TopicCount(), TieredObjects: s.Image.ObjectCount()}
	names, err := disk.List(r.Dir)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return done, fmt.Errorf("check that %s is empty: %w", r.Dir, err)
	}
	if slices.ContainsFunc(names, func(name string) bool { return name != "lost+found/" }) {
		return done, fmt.Errorf("%s is not empty: restore into a new directory", r.Dir)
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
		return done, fmt.Errorf("%w; empty %s before you try again", err, r.Dir)
	}
	return done, nil
}

func (r Restore) writeSecrets(s *backup.Snapshot, done *Restored) (err error) {
	var secrets *pki.Secrets
	dir, first := filepath.Join(r.Dir, setup.SecretsName), auth.NodeIdentity{Cluster: done.Cluster}
	switch {
	case r.Authority != "":
		secrets, err = pki.ReadAuthority(r.Authority, dir)
	case s.Secrets != nil:
		secrets, err = pki.ParseAuthority(s.Secrets, dir)
	default:
		secrets, err = pki.NewSecrets(dir, done.Cluster)
		done.NewAuthority = true
	}
	if err != nil {
		return fmt.Errorf("certificate authority: %w", err)
	}
	if done.NewAuthority || r.AdminPasswordFile != "" || s.Image.Credentials(AdminUser) == nil {
		done.AdminSettings = filepath.Join(dir, adminFile)
		return createFirst(secrets, first, r.AdminPasswordFile)
	}
	pair, err := secrets.NewNode(first, nil)
	if err != nil {
		return err
	}
	return secrets.Create(map[string][]byte{pki.NodeFile: pair})
}
