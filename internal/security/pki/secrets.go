// Package pki manages a node's keys and certificates: the cluster's own certificate authority, the certificates of TLS
// listeners, which it reloads when their files change, and the handshakes with clients and other nodes.
package pki

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Secrets is the directory that holds a secure node's keys. Only the directory's owner may read it.
//
// The cluster has its own certificate authority. Every node holds the authority's key, so any node can renew its own
// certificate and admit new nodes, even if all the others are down.
type Secrets struct {
	Dir   string
	trust atomic.Pointer[Trust]
}

// The files in the directory.
const (
	AuthorityFile    = "ca.pem"    // the certificates of all trusted authorities, beginning with the issuer
	AuthorityKeyFile = "ca.key"    // the issuer's key
	NodeFile         = "node.pem"  // the node's private key and certificate chain
	AdminFile        = "admin.pem" // the same for the admin on this machine
	// trustFile has a Trust, and overrides the first two files. It exists while there are two authorities, and while Save
	// replaces those files, which it cannot do in one step.
	trustFile = "ca.rotation"
)

// RenewBefore determines when a certificate is replaced: this long before it expires.
const RenewBefore = 30 * 24 * time.Hour

// NewSecrets returns the secrets for a directory. It does not write them to disk.
func NewSecrets(dir string, t Trust) *Secrets {
	s := &Secrets{Dir: dir}
	s.trust.Store(&t)
	return s
}

// OpenSecrets reads the directory. Its node may be running.
func OpenSecrets(dir string) (*Secrets, error) {
	if err := checkPrivate(dir); err != nil {
		return nil, err
	}
	t, err := readTrust(dir)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's certificate authority in %s: %w", dir, err)
	}
	return NewSecrets(dir, t), nil
}

func checkPrivate(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	files := []string{dir}
	for _, e := range entries {
		files = append(files, filepath.Join(dir, e.Name()))
	}
	for _, file := range files {
		switch info, err := os.Stat(file); {
		case errors.Is(err, fs.ErrNotExist): // the node has renamed it
		case err != nil:
			return err
		case info.Mode().Perm()&0o077 == 0:
		// For fsGroup, Kubernetes opens all files to the group at each mount.
		case info.Mode().Perm()&0o007 != 0 || os.Chmod(file, info.Mode().Perm()&0o700) != nil:
			return fmt.Errorf("other users can read %s: run chmod -R go= %s", file, dir)
		}
	}
	return nil
}

func readTrust(dir string) (Trust, error) {
	text, err := os.ReadFile(filepath.Join(dir, trustFile))
	if err == nil {
		return ParseTrust(text)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return Trust{}, err
	}
	if text, err = readAuthorityFiles(dir); err != nil {
		return Trust{}, err
	}
	t := Trust{Issuer: new(Authority)}
	return t, t.Issuer.UnmarshalText(text)
}

// Trust returns the node's authorities. Any goroutine may call it.
func (s *Secrets) Trust() Trust { return *s.trust.Load() }

// Save replaces the node's authorities. After a crash, the directory has either the old or the new ones.
func (s *Secrets) Save(t Trust) error {
	if err := WriteSecret(filepath.Join(s.Dir, trustFile), t.JSON()); err != nil {
		return err
	}
	if err := s.unpack(t); err != nil {
		return err
	}
	s.trust.Store(&t)
	return nil
}

// Recover completes a call of Save that a crash has interrupted.
func (s *Secrets) Recover() error {
	if _, err := os.Stat(filepath.Join(s.Dir, trustFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return s.unpack(s.Trust())
}

// unpack writes the files that follow from trustFile. It skips those that are right, so that a node starts on a full disk.
func (s *Secrets) unpack(t Trust) error {
	for name, data := range t.files() { // any order
		if err := UpdateSecret(filepath.Join(s.Dir, name), data); err != nil {
			return err
		}
	}
	if t.Rotating() {
		return nil
	}
	if err := os.Remove(filepath.Join(s.Dir, trustFile)); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(s.Dir)
}

func (t Trust) files() map[string][]byte {
	files := map[string][]byte{AuthorityFile: t.Bundle(), AuthorityKeyFile: PrivateKeyPEM(t.Issuer.KeyBytes)}
	if t.Rotating() {
		files[trustFile] = t.JSON()
	}
	return files
}

// Holder returns the node to which the directory belongs.
func (s *Secrets) Holder() (auth.Holder, error) {
	pair, err := s.pair(NodeFile)
	if err != nil {
		return auth.Holder{}, err
	}
	h, ok := auth.CertifiedHolder(pair.Leaf)
	if !ok {
		return h, fmt.Errorf("%s does not name a node", filepath.Join(s.Dir, NodeFile))
	}
	return h, nil
}

// Renew replaces this node's certificate if it expires soon, is not from the issuer, or does not cover all of the given
// hosts. It also replaces one that is not valid yet, because a clock that was ahead has issued it.
func (s *Secrets) Renew(hosts []string, now time.Time) error {
	h, err := s.Holder()
	if err != nil {
		return err
	}
	return s.renew(NodeFile, h, hosts, now)
}

// RenewAdmin is like Renew, for AdminFile. It also creates that file.
func (s *Secrets) RenewAdmin(now time.Time) error {
	h, err := s.Holder()
	if err != nil {
		return err
	}
	h.Admin = true
	return s.renew(AdminFile, h, nil, now)
}

func (s *Secrets) renew(name string, h auth.Holder, hosts []string, now time.Time) error {
	issuer := s.Trust().Issuer
	if old, err := s.pair(name); err == nil {
		named, _ := auth.CertifiedHolder(old.Leaf)
		lacksHost := slices.ContainsFunc(hosts, func(host string) bool { return old.Leaf.VerifyHostname(host) != nil })
		lasts := now.Add(RenewBefore).Before(old.Leaf.NotAfter)
		hasBegun := !now.Before(old.Leaf.NotBefore)
		if named == h && hasBegun && lasts && !lacksHost && issuer.Issued(old.Leaf) {
			return nil
		}
	}
	pair, err := issuer.NewPair(h, hosts)
	if err != nil {
		return err
	}
	return WriteSecret(filepath.Join(s.Dir, name), pair)
}

func (s *Secrets) pair(name string) (tls.Certificate, error) {
	file := filepath.Join(s.Dir, name)
	text, err := os.ReadFile(file)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return pair, fmt.Errorf("%s: %w", file, err)
	}
	return pair, nil
}

// Create replaces the directory with a new one that contains the given files plus the authority's certificate and key.
// After a crash, the directory either has all of these files or does not exist.
func (s *Secrets) Create(files map[string][]byte) error {
	maps.Copy(files, s.Trust().files())
	unfinished := s.Dir + ".tmp"
	if err := errors.Join(os.RemoveAll(unfinished), os.RemoveAll(s.Dir)); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(vfs.OS(false), filepath.Dir(s.Dir)); err != nil {
		return err
	}
	if err := os.Mkdir(unfinished, 0o700); err != nil {
		return err
	}
	return fillAndRename(unfinished, s.Dir, files)
}

func fillAndRename(unfinished, dir string, files map[string][]byte) error {
	for name, data := range files { // any order
		if err := WriteSecret(filepath.Join(unfinished, name), data); err != nil {
			return err
		}
	}
	if err := os.Rename(unfinished, dir); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(filepath.Dir(dir))
}

// WriteSecret atomically and durably replaces a file, making it readable only by its owner.
func WriteSecret(name string, data []byte) error {
	f, err := os.OpenFile(name+".tmp", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = giveToDirectoryOwner(f)
	if err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(name+".tmp", name); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(filepath.Dir(name))
}

// UpdateSecret calls WriteSecret unless the file already has that content.
func UpdateSecret(name string, data []byte) error {
	if old, err := os.ReadFile(name); err == nil && bytes.Equal(old, data) {
		return nil
	}
	return WriteSecret(name, data)
}

// giveToDirectoryOwner lets a node read a file that a command has written under sudo.
func giveToDirectoryOwner(f *os.File) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(filepath.Dir(f.Name()))
	if err != nil {
		return err
	}
	if owner := info.Sys().(*syscall.Stat_t); owner.Uid != 0 {
		return f.Chown(int(owner.Uid), int(owner.Gid))
	}
	return nil
}
