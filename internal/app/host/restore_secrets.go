package host

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// writeSecrets writes the secrets of a restored cluster. An earlier moment must not bring back an authority that has been
// replaced since, nor the admin's password that was stored beside it. So the authority comes from the newest moment.
func (r Restore) writeSecrets(s *backup.Snapshot, done *Restored) error {
	newest, err := s.Newest()
	if err != nil {
		done.Warnings = append(done.Warnings, fmt.Sprintf("Cannot check whether the CA or passwords have been replaced "+
			"since that restore point; if so, replace them again: %v", err))
		newest = s
	}
	authority, err := r.chooseAuthority(newest, done)
	if err != nil {
		return fmt.Errorf("certificate authority: %w", err)
	}
	if newest.Image.Rotation().HasLeaked(authority.Fingerprint()) {
		s.LeakedAuthority = authority.Fingerprint()
	}
	secrets := pki.NewSecrets(filepath.Join(r.Dir, setup.SecretsName), pki.Trust{Issuer: authority})
	first := auth.NodeIdentity{Cluster: done.Cluster}
	revived := revivedUsers(s.Image, newest.Image)
	passwordIsGone := s.Image.Credentials(AdminUser) == nil || slices.Contains(revived, AdminUser)
	done.warnOfRevived(slices.DeleteFunc(revived, func(user string) bool { return user == AdminUser }))
	if done.NewAuthority || r.AdminPasswordFile != "" || passwordIsGone {
		done.AdminSettings = filepath.Join(secrets.Dir, adminFile)
		return createFirst(secrets, first, r.AdminPasswordFile)
	}
	pair, err := authority.NewPair(auth.Holder{NodeIdentity: first}, nil)
	if err != nil {
		return err
	}
	return secrets.Create(map[string][]byte{pki.NodeFile: pair})
}

func (r Restore) chooseAuthority(newest *backup.Snapshot, done *Restored) (a *pki.Authority, err error) {
	switch {
	case r.Authority != "":
		a, err = pki.ReadAuthority(r.Authority)
	case newest.Secrets != nil:
		a, err = pki.ParseAuthority(newest.Secrets)
	default:
		a, err = pki.NewAuthority(done.Cluster)
		done.NewAuthority = true
	}
	last := newest.Image.Rotation()
	if last.HasLeaked(a.Fingerprint()) {
		done.Warnings = append(done.Warnings, "This certificate authority has leaked. "+
			"Replace it with \"gregor cluster rotate-authority --leaked --from new-keys\".")
	} else if slices.Contains(last.Retired, a.Fingerprint()) || last.InProgress() && last.Old == a.Fingerprint() {
		done.Warnings = append(done.Warnings, "The old cluster had replaced this certificate authority, or begun to. "+
			"Replace it again with \"gregor cluster rotate-authority\".")
	}
	return a, err
}

// revivedUsers returns the users of a restored moment that were later deleted, or got another password.
func revivedUsers(restored, newest *metadata.Image) (users []string) {
	for user, credentials := range restored.Users {
		if !slices.EqualFunc(credentials, newest.Credentials(user), func(a, b *metadata.UserCredential) bool { return *a == *b }) {
			users = append(users, user)
		}
	}
	return users
}

func (r *Restored) warnOfRevived(users []string) {
	if len(users) > 0 {
		r.Warnings = append(r.Warnings, "These users were deleted or got new passwords after that restore point, and their old "+
			"passwords work again: "+strings.Join(users, ", "))
	}
}
