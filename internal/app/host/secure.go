package host

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// A secure node has its own keys and certificates (see pki.Secrets), and uses TLS on every connection. Clients log in with
// a password, and nodes with their certificates. A node is secure if its secrets directory exists, so only its first
// start needs the --secure flag.

// secureSettings returns a secure node's settings: those that the operator has set, plus those derived from the
// secrets.
func secureSettings(static config.Static, secrets string) (config.Static, error) {
	all := config.Static{}
	for _, key := range slices.Sorted(maps.Keys(static)) {
		if _, rest := config.SplitListenerKey(key); strings.HasPrefix(rest, "ssl.keystore.") || strings.HasPrefix(rest, "ssl.truststore.") || rest == "ssl.client.auth" {
			return nil, fmt.Errorf("%s: a secure node issues its own certificates: remove the setting", key)
		}
		all[key] = static[key]
	}
	listens := config.SplitList(config.Layers{Static: static.Layer()}.String("listeners"))
	for i, text := range listens {
		if static["listeners"] == "" || !strings.Contains(text, "://") {
			_, address, named := strings.Cut(text, "://")
			if !named {
				address = text
			}
			listens[i] = setup.SASLSSL + "://" + address
		}
	}
	all["listeners"] = strings.Join(listens, ",")
	if _, set := all["authorizer.class.name"]; !set {
		all["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	}
	if all["authorizer.class.name"] != "" {
		all["super.users"] = strings.TrimPrefix(all["super.users"]+";User:"+AdminUser, ";")
	}
	if _, set := all["audit.log.max.bytes"]; !set {
		all["audit.log.max.bytes"] = secureAuditBytes
	}
	all["ssl.keystore.location"], all["ssl.truststore.location"] = filepath.Join(secrets, pki.NodeFile), filepath.Join(secrets, pki.AuthorityFile)
	return all, nil
}

// secureAuditBytes is the default audit.log.max.bytes for a secure node.
const secureAuditBytes = "67108864"

// useSecrets sets c.Secrets, c.invitation and c.open. If the node is secure, or becomes secure with this start, it also
// applies secureSettings to c.Static, and returns true.
func (c *Config) useSecrets() (secure bool, err error) {
	if c.Secrets == "" {
		c.Secrets = filepath.Join(c.Dir, setup.SecretsName)
	}
	if c.Static["join"] != "" {
		c.Static = maps.Clone(c.Static)
		if c.invitation, err = takeInvitation(c.Static); err != nil {
			return false, err
		}
	}
	if setup.Exists(c.Secrets + preparedSuffix) { // a second process must not adopt secrets prepared for a running node
		if err := node.CheckUnused(c.FS, c.Dir); err != nil {
			return false, explainLock(err, c.Dir)
		}
	}
	wasOpen, open, err := adoptSecrets(c.Secrets)
	if err != nil {
		return false, err
	}
	if c.open = open; wasOpen {
		c.Static, c.Insecure = maps.Clone(c.Static), false
		secureAddresses(c.Static)
	}
	if !setup.Exists(c.Secrets) && c.invitation == nil {
		if markedSecure(*c) {
			return false, errNoSecrets(*c)
		}
		if !c.Secure {
			return false, nil
		}
	}
	authorized := c.Static["authorizer.class.name"] != ""
	if c.Static, err = secureSettings(c.Static, c.Secrets); err == nil && open && !authorized {
		c.Static["super.users"] += ";" + auth.Anonymous.String()
	}
	return true, err
}

// checkSecure returns an error if the configuration would let clients use a secure node without logging in.
func checkSecure(listens []setup.Listener, insecure bool) error {
	if insecure {
		return errors.New("the cluster is secure: remove --insecure")
	}
	for _, l := range listens {
		if l.Protocol != setup.SASLSSL {
			return fmt.Errorf("listener %s uses protocol %s, but the cluster is secure: use SASL_SSL", l.Name, l.Protocol)
		}
	}
	return nil
}

func errNoSecrets(c Config) error {
	return fmt.Errorf("this node belongs to a secure cluster, but it cannot read its keys in %s: restore that directory from a backup, "+
		"or start the node with --join INVITATION from \"gregor cluster invite\"", c.Secrets)
}
