package cli

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// guarded is a secure node with users of few permissions.
type guarded struct {
	t      *testing.T
	config host.Config
	node   *daemon.Daemon
	root   *cobra.Command
	dir    string // has a directory with the settings of each user
}

func newGuarded(t *testing.T) *guarded {
	g := &guarded{t: t, config: apptest.Secure(t, ""), root: Root(testConnectors), dir: t.TempDir()}
	g.config.Static["offsets.topic.num.partitions"] = "1"
	g.config.Static["transaction.state.log.num.partitions"] = "1"
	return g
}

func (g *guarded) start() { g.node = apptest.StartConnectors(g.t, g.config, g.dir) }

func (g *guarded) settings(user string) string {
	if user == host.AdminUser {
		return filepath.Join(g.config.Secrets, "admin.properties")
	}
	return filepath.Join(g.dir, user, "java.properties")
}

// flags returns the flags that connect a command to the node as a user.
func (g *guarded) flags(user string, cmd *cobra.Command) (args []string) {
	settings, url := g.settings(user), g.node.Web.URL()
	for name, value := range map[string]string{"command-config": settings, "bootstrap": g.node.Addresses()[0].String(),
		"console": url, "registry": url + "/registry", "connect": url + "/connect", "data-dir": g.dir} {
		if cmd.Flag(name) != nil {
			args = append(args, "--"+name, value)
		}
	}
	return args
}

func (g *guarded) find(line string) *cobra.Command {
	cmd, _, err := g.root.Find(strings.Fields(line))
	if err != nil {
		g.t.Fatal(err)
	}
	return cmd
}

func (g *guarded) as(user, line string) result {
	args := strings.Fields(strings.ReplaceAll(line, "SCHEMA", filepath.Join(g.dir, "u.avsc")))
	return run("", append(args, g.flags(user, g.find(line))...)...)
}

// want checks the exit status and the output of a command, and returns the output.
func (g *guarded) want(user, line string, status int, parts ...string) string {
	g.t.Helper()
	r := g.as(user, line)
	if r.status != status {
		g.t.Fatalf("%s as %s: want status %d, got %d\n%s", line, user, status, r.status, r.text())
	}
	contains(g.t, r.text(), parts...)
	return r.text()
}

func (g *guarded) do(lines ...string) {
	g.t.Helper()
	for _, line := range lines {
		g.want(host.AdminUser, line, 0)
	}
}

// until repeats a command as the admin until its output has a part.
func (g *guarded) until(line, part string) {
	g.t.Helper()
	args := append(strings.Fields(line), g.flags(host.AdminUser, g.find(line))...)
	newShell(g.t).within(time.Minute, func(r result) bool { return strings.Contains(r.stdout, part) }, args...)
}

func (g *guarded) addUser(name string) {
	g.do("user create " + name + " --dir " + filepath.Join(g.dir, name))
}

// cheapenLogins gives all users the cheapest hash of their passwords. Logins would take most of the test's time otherwise.
func (g *guarded) cheapenLogins(client *kadm.Client) {
	for _, user := range append(slices.Collect(maps.Keys(limitedUsers)), host.AdminUser) {
		text := apptest.ReadFile(g.t, vfs.OS(false), g.settings(user))
		settings, err := kit.ParseClientProperties(text)
		if err == nil {
			cheap := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: settings.SASL.Password}
			_, err = client.AlterUserSCRAMs(g.t.Context(), nil, []kadm.UpsertSCRAM{cheap})
		}
		if err != nil {
			g.t.Fatal(err)
		}
		apptest.WriteFile(g.t, g.settings(user), strings.ReplaceAll(text, "SCRAM-SHA-512", "SCRAM-SHA-256"))
	}
}

// startGuarded returns a node that has something for the readings to show.
func startGuarded(t *testing.T) *guarded {
	g := newGuarded(t)
	g.config.Static["bucket.url"] = "file://" + t.TempDir()
	g.start()
	for user := range limitedUsers {
		g.addUser(user)
	}
	apptest.WriteFile(t, filepath.Join(g.dir, "u.avsc"), `"string"`)
	g.do("user allow consumer --consume u --group readers", "user allow operator --right describe=cluster",
		"role add monitor watcher", "topic create u other -p 1 -c retention.ms=86400000", "produce u a b",
		"schema register u-value SCHEMA", "quota set user=stranger --produce 1MB",
		"connector create name=copy connector.class=FileStreamSink topics=other file="+filepath.Join(g.dir, "copy"),
		"connector stop copy", "backup start --interval 1h", "backup now")
	g.until("connector status copy", "is stopped")
	client, err := kgo.NewClient(append(apptest.AsAdmin(t, g.node), kgo.SeedBrokers(g.node.Addresses()[0].String()),
		kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	commits := map[admin.TopicPartition]admin.Commit{{Topic: "u"}: {Offset: 1}}
	err = errors.Join(admin.New(client, time.Minute).Groups.Commit(t.Context(), "readers", commits), client.BeginTransaction(),
		client.ProduceSync(t.Context(), &kgo.Record{Topic: "u"}).FirstErr())
	if err != nil {
		t.Fatal(err)
	}
	g.cheapenLogins(kadm.NewClient(client))
	return g
}

// limitedUsers has, for each user, a pattern for the names in lists that the user may see.
var limitedUsers = map[string]*regexp.Regexp{
	"stranger": regexp.MustCompile(`^$`),
	"consumer": regexp.MustCompile(`^(u|u-value|readers)$`),
	"operator": regexp.MustCompile(`^readers$`),
	"watcher":  regexp.MustCompile(``),
}

// filtered lists the commands from whose lists the cluster drops what a user may not see, with the field that names an item.
var filtered = map[string]string{
	"topic list": "topic", "partition list": "topic", "group list": "group", "txn list": "id", "schema list": "subject",
}

var (
	saysDenied    = regexp.MustCompile(`(?i)permission|authoriz|not allowed|may not|denied|forbidden`)
	saysUnchecked = regexp.MustCompile(`not[ _]checked|incomplete`)
	// measured matches what differs between two runs of a command.
	measured = regexp.MustCompile(`"(free|age_seconds|since|bytes)": .*|[\d.]+ ?\w*B( free \(\d+%\))?|\d+ (ms|s|min)\b`)
)

// answerOf returns the words of a command's output. Of a filtered list, it keeps the items whose names match.
func answerOf(r result, field string, names *regexp.Regexp) string {
	var items []map[string]any
	if field != "" && json.Unmarshal([]byte(r.stdout), &items) == nil {
		return fmt.Sprint(slices.DeleteFunc(items, func(item map[string]any) bool { return !names.MatchString(item[field].(string)) }))
	}
	var words []string
	for i, line := range strings.Split(measured.ReplaceAllString(r.stdout, ""), "\n") {
		name, _, _ := strings.Cut(line, " ")
		if field == "" || i > 0 && names.MatchString(name) {
			words = append(words, strings.Fields(line)...)
		}
	}
	return strings.Join(words, " ")
}

// compare runs a reading as each limited user.
func (g *guarded) compare(line, field string) {
	full := g.as(host.AdminUser, line)
	if saysUnchecked.MatchString(full.text()) || full.status != 0 && full.stdout == "" {
		g.t.Errorf("%s gives the admin no complete answer:\n%s", line, full.text())
	}
	for user, names := range limitedUsers {
		r := g.as(user, line)
		isRefused := r.status != 0 && r.stdout == ""
		if (isRefused || saysUnchecked.MatchString(r.text())) && saysDenied.MatchString(r.text()) {
			continue
		}
		agrees := func() bool {
			if strings.HasPrefix(line, "cluster limits") { // the numbers and their order change with each connection
				return r.status == full.status && strings.Count(r.stdout, "\n") == strings.Count(full.stdout, "\n")
			}
			return r.status == full.status && answerOf(r, field, limitedUsers["watcher"]) == answerOf(full, field, names)
		}
		for tries := 0; !agrees() && tries < 3; tries++ { // the node's own work may have changed the answer
			full, r = g.as(host.AdminUser, line), g.as(user, line)
		}
		claimsNothing := r.stdout == "" && full.stdout != "" && !strings.Contains(r.stderr, "that you may see")
		if !agrees() || claimsNothing {
			g.t.Errorf("%s as %s:\n%s\nas the admin:\n%s", line, user, r.text(), full.text())
		}
	}
}

func TestReadingCommandsSayWhatTheyCouldNotCheck(t *testing.T) {
	t.Parallel()
	g := startGuarded(t)
	g.want("watcher", "status", 0, "status      healthy\n") // the denied requests below raise a warning if they last
	for _, name := range slices.Sorted(maps.Keys(readings)) {
		for _, args := range readings[name] {
			g.compare(name+" "+args, filtered[name])
			if g.find(name).Flag("output") != nil {
				g.compare(name+" "+args+" -o json", filtered[name])
			}
		}
	}
	g.want("watcher", "backup status", 0, "running     yes")
	g.want("consumer", "backup status", 1, "permission to describe the cluster")
	g.want("operator", "status", 0, "healthy, as far as checked", "every topic", "groups      unknown", "connectors  1")
	g.want("watcher", "doctor", 0, "not checked: hanging transactions")
	g.want("consumer", "topic describe u", 0, "configs: that needs", "sizes: that needs", "links: that needs")
	g.want("consumer", "txn hanging u --quiet 0s", 4, "cannot tell hanging transactions from open ones")
}

func TestStatusIsNotHealthyForAUserWhoCannotSeeAMissingSegment(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.config.FS, g.config.Dir = vfs.OS(false), t.TempDir()
	g.start()
	g.addUser("consumer")
	g.do("user allow consumer --consume u", "topic create u -p 1 -c segment.bytes=1048576")
	for range 3 {
		g.do("produce u -z none " + strings.Repeat("x", 700_000))
	}
	if err := g.node.Close(); err != nil {
		t.Fatal(err)
	}
	segments, _ := filepath.Glob(filepath.Join(g.config.Dir, "logs", "u-0", "*.log"))
	if len(segments) < 3 || os.Remove(segments[1]) != nil {
		t.Fatalf("cannot remove the second of %v", segments)
	}
	g.start()
	g.until("status", "degraded")
	g.want("consumer", "status", 4, "status      unknown", "controller  unknown", "corrupt replicas", "permission")
	g.want("consumer", "status -o json --allow-unchecked", 0, `"healthy": false`, `"controller": null`, `"part": "health"`)
	g.want("consumer", "partition list --unhealthy -o json", 4, "not checked: corrupt replicas")
	g.want("consumer", "partition repair", 1, "permission")
}

func TestStatusAndDoctorWarnOfTheAuthoritysEnd(t *testing.T) {
	t.Parallel()
	for _, days := range []int{3, 150} {
		dir := t.TempDir()
		template := pkitest.CertificateFor("authority", time.Now().Add(time.Duration(24*days+12)*time.Hour))
		template.NotBefore = time.Now().Add(-time.Hour)
		template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
		certificate, key, _ := strings.Cut((&pkitest.Authority{Certificate: template}).Issue(t, template), "-\n-")
		apptest.WriteFile(t, filepath.Join(dir, pki.AuthorityFile), certificate+"-\n")
		apptest.WriteFile(t, filepath.Join(dir, pki.AuthorityKeyFile), "-"+key)
		h, web := machine{t, t.TempDir()}, freeAddress(t)
		h.start(0, "--authority", dir, "--http", web)
		for _, text := range []string{h.gregor("status"), h.gregor("doctor", "--console", "https://"+web)} {
			contains(t, text, fmt.Sprintf("certificate authority expires in %d days", days), "gregor cluster rotate-authority")
			if strings.Contains(text, "ssl.keystore.location") {
				t.Errorf("the node's certificate is blamed:\n%s", text)
			}
		}
	}
}

func TestStatusWarnsOfAListenersCertificate(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	file, address := filepath.Join(t.TempDir(), "node.pem"), freeAddress(t)
	apptest.WriteFile(t, file, pkitest.NewAuthority(t).Issue(t, pkitest.CertificateFor("node", time.Now().Add(time.Hour))))
	apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: map[string]string{
		"listeners": "PLAINTEXT://" + address + ",SSL://" + freeAddress(t), "ssl.keystore.location": file}})
	contains(t, sh.must("", "status", "-b", address), "Node 0 has a certificate that expires in", "ssl.keystore.location")
}
