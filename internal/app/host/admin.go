package host

import (
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// AdminUser is the first user of a secure cluster.
const AdminUser = auth.AdminUser

// The admin's files in the secrets directory.
const (
	adminFile    = "admin.properties" // the admin's client settings for this node
	newAdminFile = "admin.new"        // exists until createAdmin has created AdminUser
)

// AdminSettings returns the path of the file with the client settings that the admin user needs to connect to the
// secure node that is running on this machine. It returns "" if there is no such node. It looks in the data directory
// that a node uses when started without flags, and then in PackageDir.
func AdminSettings(variables setup.Variables) string {
	own, _ := variables.DefaultDataDir()
	for _, dir := range []string{own, setup.PackageDir} {
		if file := filepath.Join(dir, setup.SecretsName, adminFile); setup.Exists(file) && storage.InUse(filepath.Join(dir, "logs")) {
			return file
		}
	}
	return ""
}

// AdminSettings returns the path of the client settings file for a secure cluster's admin, or "" if this node has none.
func (h *Host) AdminSettings() string {
	if h.Keys.Secrets != nil {
		if file := filepath.Join(h.Keys.Secrets.Dir, adminFile); setup.Exists(file) {
			return file
		}
	}
	return ""
}

// newAdminPassword returns the password for the admin of a new secure cluster. It reads the password from the given
// file, or generates a random one if file is "".
func newAdminPassword(file string) (string, error) {
	if file == "" {
		return rand.Text(), nil
	}
	password, err := textfile.Read(file, textfile.Password)
	if err != nil {
		return "", fmt.Errorf("read the admin's password: %w", err)
	}
	if password == "" || strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }) {
		return "", fmt.Errorf("invalid password in %s: use one line of printable ASCII characters", file)
	}
	return password, nil
}

// createAdmin creates a new cluster's admin user before any client can connect. If the node is killed partway through,
// the next start tries again.
func (h *Host) createAdmin(ctx context.Context) error {
	if h.Keys.Secrets == nil {
		return nil
	}
	marker := filepath.Join(h.Keys.Secrets.Dir, newAdminFile)
	if !setup.Exists(marker) {
		return nil
	}
	password, err := adminPassword(h.Keys.Secrets)
	if err != nil {
		return err
	}
	if password == "" { // the operator has removed the file
		password = rand.Text()
	}
	request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, m := range []auth.Mechanism{auth.ScramSHA256, auth.ScramSHA512} {
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name, u.Mechanism, u.Iterations, u.Salt = AdminUser, int8(m), admin.PasswordIterations, make([]byte, auth.SaltSize)
		_, _ = rand.Read(u.Salt) // never fails
		if m == auth.ScramSHA256 {
			u.SaltedPassword, err = pbkdf2.Key(sha256.New, password, u.Salt, int(u.Iterations), sha256.Size)
		} else {
			u.SaltedPassword, err = pbkdf2.Key(sha512.New, password, u.Salt, int(u.Iterations), sha512.Size)
		}
		if err != nil {
			return err
		}
		request.Upsertions = append(request.Upsertions, u)
	}
	created := make(chan error, 1)
	h.Node.Controller.AlterUserScramCredentials(request, func(r *kmsg.AlterUserSCRAMCredentialsResponse) {
		if code := kafka.ErrorCode(r.Results[0].ErrorCode); code != kafka.None {
			created <- code
			return
		}
		h.Node.API.AfterApplied(func() { created <- nil })
	})
	select {
	case err = <-created:
	case err = <-h.failed:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("create user %s: %w", AdminUser, err)
	}
	if err := os.Remove(marker); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(h.Keys.Secrets.Dir)
}
