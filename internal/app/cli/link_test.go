package cli

import (
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// linkSide is one of the two clusters of a link.
type linkSide struct{ *apptest.Browser }

func (s linkSide) address() string { return s.Daemon.Addresses()[0].String() }

// try runs a command with two lines of input. Any white space in its output counts as one space.
func (s linkSide) try(line string, status int, parts ...string) (string, error) {
	r := run("a\nb\n", append(strings.Fields(line), "-b", s.address())...)
	text := strings.Join(strings.Fields(r.stdout+r.stderr), " ")
	if r.status != status || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
		return text, fmt.Errorf("%s: want status %d and %q, got %d and\n%s", line, status, parts, r.status, r.stdout+r.stderr)
	}
	return text, nil
}

func (s linkSide) want(line string, status int, parts ...string) string {
	s.T.Helper()
	text, err := s.try(line, status, parts...)
	if err != nil {
		s.T.Fatal(err)
	}
	return text
}

func (s linkSide) until(line string, status int, parts ...string) {
	s.T.Helper()
	for deadline, pause := time.Now().Add(time.Minute), pauses(); ; pause() {
		if _, err := s.try(line, status, parts...); err == nil {
			return
		} else if time.Now().After(deadline) {
			s.T.Fatal(err)
		}
	}
}

// startLink returns two clusters, once the link "old" has copied the two records of the topic "orders".
func startLink(t *testing.T) (source, target linkSide) {
	t.Parallel()
	source, target = linkSide{apptest.StartConsole(t)}, linkSide{apptest.StartConsole(t, "link.sync.interval.ms=200")}
	source.want("topic create orders other -p 1", 0)
	source.want("produce orders", 0)
	target.want("link status", 0, "no links")
	target.want("link create old --topics o.{1,9},new.* --exclude-topics other -c retention.ms=86400000 --from "+source.address(), 0, "created link old with 1 topic")
	target.until("link status old", 0, "orders copying 1 0")
	return source, target
}

func TestLinkShowsAgeOfGroupOffsets(t *testing.T) {
	_, target := startLink(t)
	target.until("link status old", 0, "groups offsets as of")
	target.want("link status old -o json", 0, `"group_offsets_ms": 1`)
	target.Until("GET /metrics", `gregor_link_group_offsets_age_seconds{link="old"}`)
	target.Until("GET /v1/links/old", `"group_offsets":"2`)
}

func TestLinkMovesCluster(t *testing.T) {
	source, target := startLink(t)
	source.want("group reset billing --topic orders --to 1 --create", 0)
	target.want("link status -o json", 0, `"state": "copying"`)
	target.want("status", 0, "link old from "+source.address())
	target.want("topic describe orders", 0, "link old (copying)", "retention.ms=86400000")
	const refusal = "the link old copies this topic"
	target.want("produce orders", 1, refusal)
	target.Want("POST /v1/topics/orders/records", `{"value":{"text":"x"}}`, refusal)
	target.With("Content-Type", "application/vnd.kafka.json.v2+json").Want("POST /rest/topics/orders", `{"records":[{"value":1}]}`, refusal)

	target.want("link pause old", 0, "orders paused")
	source.want("produce orders", 0)
	target.want("link promote old --dry-run", 1, "the link is paused")
	target.want("link promote old", 1, "the link is paused", "cannot be promoted")
	target.Want("POST /v1/links/old/promote", "{}", "409", "the link is paused")
	target.want("link resume old", 0)
	target.until("link promote old --dry-run", 0, "nothing is in the way")
	target.Want("POST /v1/links/old/failover?dry_run=true", "", "may be split")
	target.want("link delete old", 1, "--discard")
	target.want("link promote old", 0, "link old is promoted")
	target.want("link verify old", 0, "1 of 1 partition", "no differences")
	target.want("produce orders", 0)
	target.want(`consume orders -e -g billing -f %o\n`, 0, "1 2 3 4 5")
	target.want("status", 0)

	source.want("produce orders", 0)
	target.until("status", 1, "has not copied the old cluster's writes to orders")
	target.Until("GET /metrics", `gregor_link_topics_left_behind{link="old"} 1`)
	target.want("link verify old -o json", 1, "offsets 4 to 5")
	target.want("link delete old", 0, "deleted link old")
	target.want("status", 0)
}

func TestLinkShowsDifferencesEverywhere(t *testing.T) {
	source, target := startLink(t)
	source.want("group reset billing --topic orders --to 1 --create", 0)
	target.until("link status old", 0, "1 group")
	target.until("group describe billing", 0, "orders")
	target.want("group reset billing --topic orders --to 2", 0)
	const text, remedy = "group billing in orders-0: 1 on the source, 2 here", "gregor group reset billing --topic orders:0 --to 1"
	target.want("link verify old", 1, "the copied records are the same", text, remedy)
	target.want("link status old -o json", 0, `"effect": "skips"`)
	target.want("link promote old", 1, "--ignore-differences", text, remedy)
	target.Until("GET /metrics", `gregor_link_harmful_differences{link="old"} 1`)
	target.Until("GET /v1/links/old", remedy)
	target.Want("POST /v1/links/old/promote", "{}", "409", "--ignore-differences")
	target.Want("POST /v1/links/old/promote", `{"ignore_differences":true}`, "200", text)
}

func TestLinkFailsOverWithoutSource(t *testing.T) {
	source, target := startLink(t)
	_ = source.Daemon.Close()
	target.until("link status old", 1, "error ")
	target.want("link promote old --timeout 2s", 1, "In the way", "cannot be promoted")
	target.want("link failover old --dry-run", 0, "link old would lose what it has not copied", "cannot be undone")
	target.want("link failover old", 0, "orders failed over", "What may be lost", "may be split")
	target.want("produce orders", 0)
	target.want("link status", 0, "failed over")
}

func TestLinkNamesStoppedTopics(t *testing.T) {
	source, target := startLink(t)
	target.want("topic create news", 0)
	source.want("topic create news", 0)
	target.until("link status old", 1, "news unlinked")
	source.Want("DELETE /v1/topics/orders", "", "200")
	source.want("topic create orders -p 2", 0)
	target.until("status", 1, "has stopped copying orders", "cannot copy news")
	target.want("link delete old --discard --dry-run", 0, "topic orders would lose", "does not keep a link's discarded copies")
	target.want("link resume old --topic orders --discard", 0, "deleted the copy of orders")
	target.until("link status old", 1, "orders copying 2 0")
	target.want("link delete old --discard", 0)
	target.want("topic describe orders", 1, "does not exist")
}

func TestLinkRefusesBadInput(t *testing.T) {
	source, target := startLink(t)
	from := " --from " + source.address()
	target.want("link create x", 2, "missing --from")
	target.want("link update old", 2, "nothing to change")
	target.want("link create x --topics="+from, 2, "empty")
	target.want("link create x --source-config absent"+from, 2, "absent")
	target.want("link create x --topics ("+from, 1, "invalid filter")
	target.want("link create old"+from, 1, "already exists")
	target.want("link status olds", 1, `did you mean "old"`)
	target.want("link verify x", 1, "no link")
	target.want("link pause old --topic x", 1, "no topic")
}

func TestLinkRoutesNeedPermissions(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	ann := stranger.LogIn("ann", "secret")
	for _, path := range []string{"", "/old", "/old/topics"} {
		ann.Want("GET /v1/links"+path, "", "403")
	}
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","rights":["describe=cluster"]}`, "200")
	ann.Until("GET /v1/links", `"items":[]`)
	for _, action := range []string{"pause", "resume", "promote", "failover"} {
		ann.Want("POST /v1/links/old/"+action, "{}", "403")
	}
}

func TestLinkSettingsStaySecret(t *testing.T) {
	t.Parallel()
	_, source := apptest.StartSecureConsole(t)
	source.Want("POST /v1/topics", `{"name":"orders"}`, "200")
	login, dir := apptest.AdminLogin(t, source.Daemon), t.TempDir()
	file := filepath.Join(dir, "old.properties")
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	target := linkSide{&apptest.Browser{T: t, Client: new(http.Client), Daemon: apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Static: config.Static{"listeners": "127.0.0.1:0", "audit.log.max.bytes": "1000000", "link.sync.interval.ms": "200"}})}}

	password := login.SASL.Password
	apptest.WriteFile(t, file, "\ufeff"+strings.ReplaceAll(login.JavaProperties(), "\n", "\r\n"))
	seen := target.want("link create old -o json --source-config "+file, 0) + target.want("link update old --source-config "+file, 0)
	login.SASL.Password += "-wrong"
	apptest.WriteFile(t, file, login.JavaProperties())
	seen += target.want("link update old --source-config "+file, 1, "password")
	seen += target.want("link promote old", 1, "need a password", "ann") + target.want("link promote old --ignore-users", 0)
	for _, line := range []string{"link status", "status", "cluster describe", "topic describe orders", "config get --broker-defaults"} {
		seen += target.want(line+" -o json", 0)
	}
	target.Until("GET /v1/audit", "promoted the link old")
	for _, path := range []string{"/v1/links", "/v1/links/old", "/v1/audit", "/v1/nodes", "/metrics"} {
		seen += target.Want("GET "+path, "", "200")
	}
	logged, err := os.ReadFile(log.Name())
	if len(logged) == 0 {
		t.Fatal("the log is empty:", err)
	}
	for _, secret := range []string{password, "LoginModule", "BEGIN CERTIFICATE"} {
		if strings.Contains(seen+string(logged), secret) {
			t.Errorf("%q was shown or logged", secret)
		}
	}
}
