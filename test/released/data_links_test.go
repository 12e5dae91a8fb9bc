package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// The archive has the data of the links' source, too. The stored links name a port that any program may have today. They
// never connect to it, because their password is in passwordFile, which the archive lacks.
const (
	sourceDir    = "source"
	sourceFormat = 2 // selects the flags of a node with logins and without a bucket
	passwordFile = "password.properties"
)

func TestStoredLinksGoOn(t *testing.T) { forFormatsFrom(t, 3, testLinksGoOn) }

func testLinksGoOn(t *testing.T, format int) {
	dir := unpack(t, format)
	source := startToday(t, sourceFormat, filepath.Join(dir, sourceDir))
	n := startToday(t, format, dir)
	n.command("link", "update", "standby", "--from", source.addresses[1], "--source-config", loginFile(t, alice.Pass))
	source.write("copied", 0, 5)
	n.awaitCopy(source, "copied")
	n.command("link", "verify", "standby")
	if n.client.ProduceSync(n.ctx(), &kgo.Record{Topic: "copied"}).FirstErr() == nil {
		t.Error("a topic that a link copies accepts a record")
	}
	n.write("moved", 0, 1)
}

// loginFile returns a file with the settings for logging in as alice.
func loginFile(t *testing.T, password string) string {
	const settings = `security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;
`
	name := filepath.Join(t.TempDir(), "login.properties")
	check(t, os.WriteFile(name, fmt.Appendf(nil, settings, alice.User, password), 0o600))
	return name
}

func (n *node) awaitCopy(source *node, topic string) {
	want := must(source.admin.ListEndOffsets(n.ctx(), topic))(n)[topic][0].Offset
	n.eventually("the link has copied "+topic, func() bool {
		ends, err := n.admin.ListEndOffsets(n.ctx(), topic)
		return err == nil && ends[topic][0].Offset == want
	})
}

func (s *survey) links() {
	for _, name := range []string{"standby", "move"} {
		var out strings.Builder // the command prints the link, but fails while it cannot reach the source
		cli.Main(builtin.Plugins, command.ProcessEnvironment(), []string{"link", "status", name, "-o", "json", "-b", s.addresses[0]}, strings.NewReader(""), &out, s.Output())
		link := decode[struct {
			From, State string
			Cluster     string `json:"source_cluster"`
			Topics      []struct{ Topic, State string }
		}](s, out.String())
		s.add("link %s: %s, from cluster %s at %s, topics %v", name, link.State, link.Cluster, link.From, link.Topics)
	}
}

func (r release) startSource() release {
	dir := filepath.Join(r.dir, sourceDir)
	check(r, os.Mkdir(dir, 0o755))
	source := startRelease(r.T, sourceFormat, r.binary, dir)
	user := kadm.UpsertSCRAM{User: alice.User, Password: alice.Pass, Mechanism: kadm.ScramSha256, Iterations: 4096}
	check(r, must(source.admin.AlterUserSCRAMs(r.ctx(), nil, []kadm.UpsertSCRAM{user}))(r).Error())
	everything := kadm.NewACLs().Allow("User:alice").Topics("*").Groups("*").Clusters().Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)
	for _, result := range must(source.admin.CreateACLs(r.ctx(), everything))(r) {
		check(r, result.Err)
	}
	check(r, os.WriteFile(filepath.Join(r.dir, passwordFile), []byte("password="+alice.Pass), 0o600))
	return source
}

func (r release) retireSource(source release) {
	source.stop(syscall.SIGTERM)
	check(r, os.Remove(filepath.Join(r.dir, passwordFile)))
}

// link fills a new topic of the source, and copies it with a new link.
func (r release) link(name string, source release, topic string) {
	source.run("topic create -p 1 " + topic)
	source.write(topic, 0, 20, zstd)
	login := loginFile(r.T, "${file:"+passwordFile+":password}")
	r.run(fmt.Sprintf("link create %s --from %s --source-config %s --topics %s --no-acls", name, source.addresses[1], login, topic))
	r.awaitCopy(source.node, topic)
}

func (r release) fillStandbyLink(source release) {
	r.link("standby", source, "copied")
}

func (r release) fillPromotedLink(source release) {
	r.link("move", source, "moved")
	r.run("link promote move --ignore-users")
	r.write("moved", 0, 3, zstd)
}
