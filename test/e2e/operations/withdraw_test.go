//go:build integration

package operations

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

// newSecureCluster starts secure nodes. Commands use the first node's own settings, as they do on its machine.
func newSecureCluster(t *testing.T, size int, flags ...string) *cluster {
	c := newCluster(t)
	c.Run("head -c 32 /dev/urandom | base64 >key")
	first := c.Add(flags...).Start("--secure")
	c.Env = append(c.Env, "GREGOR_CLIENT="+first.Dir+"/secrets/admin.properties")
	for range size - 1 {
		n := c.Add(flags...)
		n.Start("--join", invitation(c))
	}
	c.AwaitHealthy()
	logInWith(c, first.Dir+"/secrets/admin.properties")
	return c
}

func invitation(c *cluster) string { return c.Find(c.Run("gregor cluster invite"), `--join (\S+)`) }

func logInWith(c *cluster, file string) {
	login, err := kit.ParseClientProperties(output(c, "cat %s", file))
	c.Check(err)
	c.Login, err = login.Options()
	c.Check(err)
}

// copyDisk adds a node with a copy of a stopped node's directory, and does not start it.
func copyDisk(c *cluster, n *harness.Node) *harness.Node {
	copied := c.Add(n.Flags...)
	c.Run("cp -a %s %s", n.Dir, copied.Dir)
	return copied
}

// withCertificate returns flags for a command that presents a certificate, and trusts the cluster's current authority.
func withCertificate(c *cluster, file string) string {
	settings := fmt.Sprintf("certificate-%d.properties", harness.Unique())
	c.Run(`printf 'security.protocol=SSL\nssl.truststore.location=%s/secrets/ca.pem\nssl.keystore.location=%s\n' >%s`,
		c.Nodes[0].Dir, file, settings)
	return fmt.Sprintf("-b %s --command-config %s", c.Nodes[0].Address, settings)
}

// expectCertificatesRefused checks that the certificates on a disk admit no client, although those of the first node do.
func expectCertificatesRefused(c *cluster, dir string) {
	for _, name := range []string{"/secrets/node.pem", "/secrets/admin.pem"} {
		c.Run("gregor topic list %s", withCertificate(c, c.Nodes[0].Dir+name))
		c.AwaitRefusal("gregor topic list --timeout 2s "+withCertificate(c, dir+name), "cannot connect")
	}
}

func awaitAudit(c *cluster, pattern string) {
	c.Eventually("the audit log has "+pattern, c.Succeeds("cat data-*/audit.log | grep '"+pattern+"'"))
}

func TestRemovedNodeNeedsAnInvitation(t *testing.T) {
	t.Parallel()
	c := newSecureCluster(t, 4)
	c.Run("gregor topic create orders -p 4 -r 3")
	c.Produce("orders", 100, 100)
	removed := c.Nodes[3]
	c.Run("gregor cluster drain 3")
	removed.Stop()
	c.Find(c.Run("gregor cluster remove 3"), "rotate-authority")
	old := copyDisk(c, removed)

	c.Find(removed.Refuses(), "node 3 has been removed from the cluster: .* --join INVITATION")
	awaitAudit(c, "gregor.security.*node 3 has been removed")
	c.Run("gregor cluster describe -o json | jq -e '.brokers | length == 3'")
	expectCertificatesRefused(c, old.Dir)

	removed.Flags = []string{"--join", invitation(c)}
	removed.Start()
	removed.Stop()
	c.Find(old.Refuses(), "node 3 has been removed") // the invitation was not for this copy
	removed.Start()
	c.AwaitHealthy()
	c.Run("gregor topic list --command-config %s/secrets/admin.properties", removed.Dir)
	c.ExpectAll("orders")
}

func TestAdminPasswordIsChangedAndLost(t *testing.T) {
	t.Parallel()
	c := newSecureCluster(t, 2)
	first, second := c.Nodes[0], c.Nodes[1]
	second.Stop()
	c.Run("cp $GREGOR_CLIENT old.properties")
	c.Run("gregor user create admin --replace --dir new && gregor topic list && gregor cluster invite")
	c.Run("gregor cluster invite --command-config new/java.properties --data-dir %s", first.Dir)
	c.Find(c.Run("! gregor topic list --command-config old.properties"), "wrong user name or password")
	second.Start()
	c.Run("gregor topic list --command-config %s/secrets/admin.properties", second.Dir)

	c.Run("gregor user delete admin; rm -r new $GREGOR_CLIENT; echo 'correct horse' >password")
	first.Stop()
	first.Start("--admin-password-file", "password")
	c.Eventually("the node says how to set the password", func() bool {
		return strings.Contains(first.Process.Log(), "gregor user create admin --replace")
	})
	c.Run("gregor user create admin --replace --password-file password")
	awaitAudit(c, "User:admin.*AlterUser")
	c.Run("curl -sf -o /dev/null --cacert %s/secrets/ca.pem -u 'admin:correct horse' https://%s/metrics", first.Dir, first.HTTP)

	c.Run("gregor schema list --registry https://%s/registry", first.HTTP)
	c.Run("%s --list --bootstrap-server %s --command-config $GREGOR_CLIENT", javaTool("TopicCommand"), first.Address)
	c.Run("gregor user create shop --if-not-exists")
	c.Find(c.Run("gregor user create shop --if-not-exists"), "already exists")
	c.Run("kcat -F shop/librdkafka.conf -L && ! grep -r admin.pem shop")
}

func TestNodeReplacesLostSecrets(t *testing.T) {
	t.Parallel()
	c := newSecureCluster(t, 2)
	c.Run("gregor topic create orders -p 4 -r 1")
	c.Produce("orders", 100, 100)
	n := c.Nodes[1]
	n.Stop()
	c.Run("rm -r %s/secrets", n.Dir)
	c.Find(n.Refuses(), "--join INVITATION")
	n.Start("--join", invitation(c))
	c.ExpectAll("orders")
}
