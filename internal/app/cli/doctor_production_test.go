package cli

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/host"
)

func TestProductionChecksPassAfterTheirRemedies(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3, gregortest.With("trash.retention.ms", "0"), gregortest.With("broker.rack", "a"),
		gregortest.With("offsets.topic.num.partitions", "1"))
	sh.set("GREGOR_BOOTSTRAP", cluster.Brokers[0].Addr())
	sh.says("topic create orders -p 1 -r 2 -c ack.durability=memory -c unclean.leader.election.enable=true")
	doctor := []string{"doctor", "--production"}
	out := sh.run("", doctor...).stdout
	contains(t, out, "▲ replicas", "▲ acks", "▲ elections", "▲ trash", "are in 1 rack", "▲ logins", "▲ permissions", "▲ backup")

	for _, remedy := range regexp.MustCompile(`Run: gregor (.*)`).FindAllStringSubmatch(out, -1) {
		sh.says(strings.ReplaceAll(remedy[1], "TOPIC", "orders"))
	}
	for _, check := range []string{"quorum", "replicas", "acks", "elections", "trash"} {
		sh.eventually("✓ "+check, doctor...)
	}

	sh.says("topic alter orders -c trash.retention.ms=0 -c unclean.leader.election.enable=true")
	sh.says("config set --broker 2 log.ack.durability=memory")
	contains(t, sh.run("", doctor...).stdout, "in topic orders", "deleting orders could not be undone", "on node 2, a power failure")

	cluster.Brokers[2].Stop()
	contains(t, sh.run("", doctor...).stdout, "? acks")
}

func TestProductionChecksPassOnlyOnWhatTheUserCanSee(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.config.Static["bucket.url"] = "file://" + t.TempDir()
	g.config.Static["auto.create.topics.enable"] = "false"
	g.start()
	g.addUser("stranger")
	g.do("topic create orders -p 1", "backup start", "backup now")
	out := g.as(host.AdminUser, "doctor --production").stdout
	contains(t, out, "▲ quorum", "▲ racks", "▲ replicas", "✓ logins", "✓ permissions", "✓ auto-create", "✓ backup")
	contains(t, g.as("stranger", "doctor --production").stdout,
		"? quorum", "? trash", "? acks", "? elections", "? auto-create", "? logins", "? permissions", "? backup")

	page, err := os.ReadFile("../../../docs/start/production.md")
	if err != nil {
		t.Fatal(err)
	}
	_, checklist, _ := strings.Cut(out, "▲ quorum")
	for _, check := range regexp.MustCompile(`(?m)^[✓▲] (\S+)`).FindAllStringSubmatch(checklist, -1) {
		contains(t, string(page), fmt.Sprintf("| `%s` |", check[1]))
	}
}

func TestProductionCheckFindsALenientAuthorizer(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.config.Static["allow.everyone.if.no.acl.found"] = "true"
	g.start()
	contains(t, g.as(host.AdminUser, "doctor --production").stdout, "▲ permissions", "▲ auto-create")
}

func TestProductionCheckFindsAnAuthorizerThatOnlyObserves(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.start()
	for _, scope := range []string{"--broker-defaults", "--broker 0"} {
		g.do("config set " + scope + " authorizer.mode=observe")
		out := g.as(host.AdminUser, "doctor --production").stdout
		warning := regexp.MustCompile(`▲ permissions .*authorizer.mode is observe.* Run: gregor (.*)`).FindStringSubmatch(out)
		if warning == nil {
			t.Fatalf("no warning after a change with %s:\n%s", scope, out)
		}
		g.do(warning[1])
		contains(t, g.as(host.AdminUser, "doctor --production").stdout, "✓ permissions")
	}
}
