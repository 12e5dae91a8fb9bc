package cli

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

const siteSecret = "hunter2-hunter2"

// site is a cluster with one of its logins.
type site struct {
	*testing.T
	sh       *shell
	login    kit.Connection
	settings string // the file with the login
	web, dir string
}

// startSite starts a node with ACLs, a registry and connectors. It has no logins, which take most of a command's time.
func startSite(t *testing.T) site {
	static := config.Static{"listeners": "127.0.0.1:0", "authorizer.class.name": apptest.StandardAuthorizer,
		"super.users": "User:ANONYMOUS"}
	d := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static}, "")
	return newSite(t, kit.Connection{Bootstrap: []string{d.Addresses()[0].String()}}, d.Web.URL())
}

func startSecureSite(t *testing.T) site {
	d := apptest.StartConnectors(t, apptest.Secure(t, ""), "")
	login := apptest.AdminLogin(t, d)
	login.SASL.Mechanism = "SCRAM-SHA-256" // it costs less
	return newSite(t, login, d.Web.URL())
}

func newSite(t *testing.T, login kit.Connection, web string) site {
	s := site{T: t, sh: newShell(t), login: login, web: web, dir: t.TempDir()}
	s.settings = s.file("login.properties", login.JavaProperties())
	s.file("secret", siteSecret)
	return s
}

func (s site) as(user string) site {
	s.login.SASL = &kit.SASL{Mechanism: "SCRAM-SHA-512", User: user, Password: siteSecret}
	return newSite(s.T, s.login, s.web)
}

func (s site) file(name, text string) string {
	path := filepath.Join(s.dir, name)
	apptest.WriteFile(s.T, path, text)
	return path
}

func (s site) args(line string) []string {
	args := append(strings.Fields(line), "--command-config", s.settings)
	if s.web != "" && slices.Contains([]string{"apply", "export", "schema", "sql"}, args[0]) {
		args = append(args, "--registry", s.web+"/registry")
	}
	if s.web != "" && slices.Contains([]string{"apply", "export", "connector", "sql"}, args[0]) {
		args = append(args, "--connect", s.web+"/connect")
	}
	return args
}

// want runs a command, and checks its status and its output, which must lack the parts that start with "!".
func (s site) want(line string, status int, parts ...string) string {
	s.Helper()
	r := s.sh.run("", s.args(line)...)
	for _, part := range append(parts, "!"+siteSecret) {
		text, absent := strings.CutPrefix(part, "!")
		if r.status != status || strings.Contains(r.stdout+r.stderr, text) == absent {
			s.Fatalf("%s: want status %d and %q, got\n%s", line, status, part, r.text())
		}
	}
	return r.stdout
}

func (s site) do(format string, args ...any) string {
	s.Helper()
	return s.want(fmt.Sprintf(format, args...), 0)
}

func (s site) apply(text, flags string, status int, parts ...string) {
	s.Helper()
	s.want("apply -f "+s.file("c.yaml", text)+" "+flags, status, parts...)
}

// withSecrets points the references of an export at a site's secret.
func withSecrets(export string) string {
	return regexp.MustCompile(`\{env: \w+\}`).ReplaceAllString(export, "{file: secret}")
}

func pickOne[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// generateKafka fills a cluster, without "apply", with what Apache Kafka has too.
func (s site) generateKafka(r *rand.Rand) {
	options, err := s.login.Options()
	s.check(err)
	client, err := kgo.NewClient(options...)
	s.check(err)
	defer client.Close()
	brokers := admin.New(client, time.Minute)
	for _, name := range []string{"no", "010", "1e3", "null", "cluster", "_own", fmt.Sprint("t.", r.Int())} {
		key, text, _ := strings.Cut(pickOne(r, "retention.ms=-1", "cleanup.policy=compact, delete", "preallocate=FALSE",
			"min.cleanable.dirty.ratio=0.00010", "flush.ms=9223372036854775807"), "=")
		_, err := brokers.CreateTopic(s.Context(), admin.NewTopic{Name: name, Partitions: 1 + r.Int32N(3), Replication: 1,
			Configs: map[string]*string{key: &text}})
		s.check(err)
	}
	var acls []auth.ACL
	for range 60 {
		acls = append(acls, auth.ACL{
			Type:    pickOne(r, auth.Topic, auth.Group, auth.TransactionalID, auth.User, auth.DelegationToken),
			Pattern: pickOne(r, auth.Literal, auth.Prefixed), Name: pickOne(r, "*", "a*", "cluster", "User:a", "a=b: #", "no"),
			Principal: pickOne(r, "User:CN=a, O=b", "User:no", "Role:yes"), Host: pickOne(r, "*", "192.0.2.1"),
			Operation: auth.AllOperations + auth.Operation(r.IntN(13)), Permission: pickOne(r, auth.Allow, auth.Deny)})
	}
	s.check(brokers.Access.CreateACLs(s.Context(), acls))
	s.do("config set --broker-defaults log.retention.ms=%d", 1e9+r.IntN(1e9))
	s.do("config set --group a:b consumer.session.timeout.ms=%d", 50000+r.IntN(100))
	s.do("config set --client-metrics m metrics=a.,b.")
	s.do("quota set user=no client-id=* --produce %d --cpu 12.5", 1+r.IntN(1e9))
	s.do("quota set ip=192.0.2.1 --connections %d", 1+r.IntN(99))
	s.do("user create no --password-file %s/secret", s.dir)
}

// generate adds to generateKafka roles, connectors, and schemas with gaps in their versions and ids.
func (s site) generate(r *rand.Rand) {
	s.generateKafka(r)
	s.do("config set --broker 0 log.cleaner.threads=2")
	s.do("role create yes")
	s.do("role add %s no 010", pickOne(r, "yes", "reader"))
	s.do("schema level none -s z/money")
	for size := range 3 {
		s.do("schema register z/money %s", s.file("s.avsc", fmt.Sprintf(`{"type":"fixed","name":"M","size":%d}`, size+1)))
	}
	s.do("schema delete z/money --version %d", 1+r.IntN(2))
	s.do("schema level full -s z/money")
	s.do("schema register a-value %s --reference M=z/money:3", s.file("s.avsc", `{"type":"array","items":"M"}`))
	s.do("schema register :.other:p %s", s.file("s.proto", "syntax = \"proto3\";\nmessage P { int32 a = 1; }\n"))
	s.do("schema register j %s", s.file("s.json", `{"type":"object"}`))
	s.do("schema level %s", pickOne(r, "forward", "backward"))
	s.do("connector create name=_own connector.class=Counter harm= database.password=%s", siteSecret)
	s.do("connector stop _own")
	harness.Eventually(s, "the connector stops", func() bool { return strings.Contains(s.do("connector list"), "stopped") })
}

func (s site) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

var exportedFrom = regexp.MustCompile(`(?m)^exported-from: .*\n`)

// withoutOrigin makes an export fit any cluster.
func withoutOrigin(export string) string { return exportedFrom.ReplaceAllString(export, "") }

// wantExport compares the export with that of any cluster.
func (s site) wantExport(flags, want string) {
	s.Helper()
	if got := s.do("export %s", flags); withoutOrigin(got) != withoutOrigin(want) {
		s.Fatalf("got\n%s\nwant\n%s", got, want)
	}
}
