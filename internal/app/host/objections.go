package host

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Objections runs the checks of Start that need only the settings and their files, and goes on after a failure. It opens no port,
// and writes nothing. It leaves a secure node's settings alone, because those depend on its secrets.
func Objections(c Config) (all []error) {
	note := func(err error) {
		if err != nil {
			all = append(all, err)
		}
	}
	l := config.Layers{Static: c.Static.Layer()}
	dir, err := setup.DataDir(l)
	if err != nil || setup.Exists(filepath.Join(dir, setup.SecretsName)) || slices.ContainsFunc(l.List("join"), auth.IsInvitation) {
		return nil
	}
	note(node.CheckAuthorizer(l))
	advertised, err := setup.Advertised(l)
	note(err)
	listens, err := setup.Listeners(l)
	if err != nil {
		return append(all, err)
	}
	note(setup.CheckProtocols(l, listens, advertised))
	note(setup.CheckSecurityKeys(c.Static, listens))
	certificates, hasAll := Certificates{}, true
	for _, one := range listens {
		_, err := loadSASL(c.Static, []setup.Listener{one})
		note(err)
		if !setup.UsesTLS(one.Protocol) {
			continue
		}
		if certificates[one.Name], err = pki.Load(c.Static, one.Name, pki.NewProcessorShare()); err != nil {
			note(fmt.Errorf("listener %s: %w", one.Name, err))
			hasAll = false
		}
	}
	if !hasAll {
		return all
	}
	note(linkFor(c, l, listens, certificates).checkIfNeeded(c, listens))
	formatted, _ := node.Formatted(vfs.OS(false), dir) // Start reports the error
	if open := certificates.OpenListeners(listens); len(open) > 0 && !c.Insecure && !formatted && len(l.List("join")) == 0 {
		note(errOpen(open))
	}
	return all
}
