//go:build integration

package operations

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/test/harness"
)

const (
	standardAuthorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	nodeIsSuperUser    = "super.users=User:CN=broker,O=Acme"
)

// propertyAdvice has, for each sample, the words of its errors, and the line that follows them. A line without a value removes its key,
// and an empty one stands for the words.
var propertyAdvice = map[string]map[string]string{
	"puppet": {standardAuthorizer: "", "add User:CN=broker,O=Acme to super.users": nodeIsSuperUser},
	"ansible": {standardAuthorizer: "", nodeIsSuperUser: "", "listener.name.broker.ssl.client.auth=required": "",
		"listener.security.protocol.map=BROKER:SSL,CONTROLLER:SASL_SSL": "", "the SASL settings of that listener": "sasl.enabled.mechanisms",
		"controller.protocol .* remove": "sasl.mechanism.controller.protocol",
		"broker.protocol .* remove":     "sasl.mechanism.inter.broker.protocol"},
	"operator": {standardAuthorizer: "", nodeIsSuperUser: "", "mechanisms has no effect.* remove": "sasl.enabled.mechanisms"},
	"resource": {},
	"hosted":   {standardAuthorizer: ""},
}

func TestKafkasFilesStartAfterOneRoundOfAdvice(t *testing.T) {
	t.Parallel()
	for name, advice := range propertyAdvice {
		t.Run(name, func(t *testing.T) {
			c, dir, authority := newCluster(t), t.TempDir(), pkitest.NewAuthority(t)
			write := func(name, text string) { c.Check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
			write("ca.pem", authority.PEM)
			write("node.pem", authority.Issue(t, pkitest.CertificateFor("broker", time.Now().Add(1000*time.Hour))))
			sample, err := os.ReadFile("testdata/properties/" + name + ".properties")
			c.Check(err)
			text := strings.NewReplacer("@DIR@", dir, "@A@", harness.Address(), "@B@", harness.Address()).Replace(string(sample))
			start := func() *harness.Process {
				write("server.properties", text)
				return c.LaunchFromFile(dir + "/server.properties")
			}
			node := start()
			if len(advice) > 0 {
				c.Eventually("the node refuses the file", func() bool { return !node.Running() })
				for words, line := range advice {
					c.Find(node.Log(), "("+words+")")
					line = cmp.Or(line, words)
					key, _, hasValue := strings.Cut(line, "=")
					if text = strings.ReplaceAll(text, "\n"+key+"=", "\n#"); hasValue {
						text += line + "\n"
					}
				}
				node = start()
			}
			c.Check(node.Await(t.Context(), time.Minute,
				harness.Until("it serves", func() bool { return strings.Contains(node.Log(), "serving") })))
		})
	}
}

func TestProvidedSecretStaysInTheNode(t *testing.T) {
	t.Parallel()
	const secret = "correct-horse-battery-staple"
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/secrets", []byte("key="+secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	placeholder := "${file:" + dir + "/secrets:key}"
	c := startCluster(t, 1, "--set", "config.providers=file", "--set", "delegation.token.secret.key="+placeholder, "--log-level", "debug",
		"--set", "config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider")
	c.Run("gregor config set --broker-defaults 'log.requests.user=%s'", placeholder)
	configs := c.Run("gregor config get --broker 0 -o json")
	if !strings.Contains(configs, placeholder) {
		t.Error("a client's placeholder is not plain text")
	}
	c.Run("cd %s && gregor support bundle.zip --seconds 1 --data-dir %s", dir, c.Nodes[0].Dir)
	bundle := c.Run("cd %s && python3 -m zipfile -e bundle.zip bundle && grep -ra . bundle", dir)
	for place, text := range map[string]string{"configs": configs, "log": c.Nodes[0].Process.Log(), "bundle": bundle} {
		if strings.Contains(text, secret) {
			t.Errorf("the secret is in the %s", place)
		}
	}
	c.AwaitRefusal("gregor config set --broker 0 ssl.client.auth=required", "cannot change while the node runs")
	c.Run("gregor config set --broker 0 ssl.client.auth=none")
}

func TestTopicWaitsWhileTheClusterForms(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for range 3 {
		c.Add()
	}
	for _, n := range c.Nodes {
		n.Launch("--create-cluster", "--join", strings.Join(c.Addresses(), ","))
	}
	c.Nodes[0].AwaitReady()
	c.Run("gregor topic create early -r 3 -b %s", c.Addresses()[0])
}

func TestSecureNodeStartsAfterFSGroup(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.Add()
	for range 2 {
		n.Launch("--secure")
		c.Check(n.Process.Await(t.Context(), time.Minute,
			harness.Until("it serves", func() bool { return strings.Contains(n.Process.Log(), "serving") })))
		n.Stop()
		c.Run("chmod -R g+rwX %s", n.Dir)
	}
}
