package host

import (
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// The nodes keep their own keys, so nothing fails when a rollback puts withdrawn ones back into the chart's Secret. Only the next
// new pod would find out.

const mountedKeysInterval = 10 * time.Second

// watchMountedKeys compares the files of Config.Authority with the cluster, until the host closes.
func (h *Host) watchMountedKeys() {
	for {
		h.staleKeys.Store(h.mountedKeysProblem())
		select {
		case <-time.After(mountedKeysInterval):
		case <-h.closing:
			return
		}
	}
}

// mountedKeysProblem passes over files that are gone, because a member of the cluster does not need them.
func (h *Host) mountedKeysProblem() *wire.HostProblem {
	var causes, remedies []string
	if mounted, err := pki.ReadAuthority(h.Config.Authority); err == nil && h.Keys.Secrets.Trust().Find(mounted.Fingerprint()) == nil {
		causes = append(causes, "The cluster does not trust the CA there, so no new node can join.")
		remedies = append(remedies, "Copy ca.pem and ca.key from "+h.Keys.Secrets.Dir+" to that directory, or to the chart's Secret.")
	}
	file := h.Config.AdminPasswordFile
	if password, err := newAdminPassword(file); file != "" && err == nil && !anyMatches(h.Node.Image().Credentials(AdminUser), password) {
		causes = append(causes, file+" does not have the admin's password, so the chart's Jobs cannot log in.")
		remedies = append(remedies, "Put the current password into that file, or into the Secret's admin-password and admin.properties.")
	}
	if causes == nil {
		return nil
	}
	return &wire.HostProblem{Kind: "mounted_keys", State: "has outdated keys", Detail: "in " + h.Config.Authority,
		Cause: strings.Join(causes, " ") + ` A "helm rollback" brings earlier keys back.`, Remedy: strings.Join(remedies, " ")}
}
