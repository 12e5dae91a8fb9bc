package manage

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

func dataDirFlag(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "data-dir", "", "the data `DIR` of the node on this machine, if it is not the default")
}

var errNoSecrets = errors.New("cannot find the keys of a node of this secure cluster: run the command on a node's machine, " +
	"as the user who runs the node, and with its --data-dir")

// namedSecrets returns the secrets directory in a data directory, or else the one that the connection's settings refer
// to. It returns "" if there is none.
func namedSecrets(c *command.Connection, dataDir string) (string, error) {
	if dataDir != "" {
		return filepath.Abs(filepath.Join(dataDir, setup.SecretsName))
	}
	connection, err := c.Resolve()
	if err != nil || connection.TLS == nil {
		return "", err
	}
	dir := filepath.Dir(connection.TLS.CA)
	if !setup.Exists(filepath.Join(dir, pki.AuthorityKeyFile)) {
		return "", nil
	}
	return dir, nil
}

// secretsOfCluster returns the secrets of a node on this machine that belongs to the session's cluster.
func secretsOfCluster(s *command.Session, dataDir string) (*pki.Secrets, error) {
	dir, err := namedSecrets(s.Flags, dataDir)
	if err != nil {
		return nil, err
	}
	if usedToConnect := dir != "" && dataDir == ""; usedToConnect {
		return pki.OpenSecrets(dir)
	}
	if settings := host.AdminSettings(s.Flags.Environment().Variables); dir == "" && settings != "" {
		dir = filepath.Dir(settings)
	}
	secrets, own, err := openNodeSecrets(dir)
	if err != nil {
		return nil, err
	}
	cluster, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(s.Ctx, s.Client)
	if err != nil {
		return nil, err
	}
	if own.Cluster != cluster.ClusterID {
		return nil, fmt.Errorf("%s belongs to another cluster; %w", dir, errNoSecrets)
	}
	return secrets, nil
}

func openNodeSecrets(dir string) (*pki.Secrets, auth.Holder, error) {
	if dir == "" || !setup.Exists(filepath.Join(dir, pki.NodeFile)) {
		return nil, auth.Holder{}, errNoSecrets
	}
	secrets, err := pki.OpenSecrets(dir)
	if err != nil {
		return nil, auth.Holder{}, err
	}
	own, err := secrets.Holder()
	return secrets, own, err
}
