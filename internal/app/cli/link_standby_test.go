package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
)

// The names of a continuous query's state.
const standbyQuery, standbyChangelog = "sql-totals-n0123456789ab", standbyQuery + "-group-1-changelog"

// standbyPair is a secure source with a sink connector and the state of a query, and its standby. The link's user has only wildcards.
type standbyPair struct {
	source  *guarded
	standby linkSide
}

func startStandbyPair(t *testing.T) standbyPair {
	t.Parallel()
	p := standbyPair{newGuarded(t), linkSide{apptest.StartConsole(t, "link.sync.interval.ms=200")}}
	p.source.start()
	p.source.addUser("link")
	p.source.do("user allow link --consume * --group * --right describeconfigs=* --right describe=cluster",
		"topic create orders "+standbyChangelog+" -p 1")
	p.produce("orders", standbyChangelog)
	p.source.do("connector create name=files connector.class=FileStreamSink topics=orders value.converter=StringConverter file=" +
		p.source.dir + "/out")
	p.source.until("group list", "connect-files")
	p.source.do("connector stop files")
	p.source.until("group describe connect-files", "Empty")
	p.reset("1", "connect-files", standbyQuery, "billing")
	return p
}

// produce writes two records to each topic.
func (p standbyPair) produce(topics ...string) {
	flags := p.source.flags(host.AdminUser, p.source.find("produce"))
	for _, topic := range topics {
		if r := run("a\nb\n", append([]string{"produce", topic}, flags...)...); r.status != 0 {
			p.source.t.Fatal(r.text())
		}
	}
}

func (p standbyPair) reset(offset string, groups ...string) {
	for _, group := range groups {
		p.source.do("group reset " + group + " --create --topic orders --to " + offset)
	}
}

func (p standbyPair) link(flags string) string {
	return p.standby.want("link create main "+flags+" --source-config "+p.source.settings("link"), 0)
}

func (p standbyPair) awaitOffset(offset string, groups ...string) {
	for _, group := range groups {
		p.standby.until("group describe "+group, 0, "orders 0 "+offset)
	}
}

// grant runs the command that a text names, on the source.
func (p standbyPair) grant(text string) {
	p.source.t.Helper()
	printed := regexp.MustCompile(`run "gregor ([^"]+)" on the source`).FindStringSubmatch(text)
	if printed == nil {
		p.source.t.Fatalf("no grant is printed in: %s", text)
	}
	p.source.do(printed[1])
}

const allWithConnectors = "--topics .*,_connect-configs,_connect-offsets,_connect-status"

func TestStandbyWithOnlyWildcardsPrintsItsGrant(t *testing.T) {
	p := startStandbyPair(t)
	p.link(allWithConnectors)
	p.standby.until("link status main", 1, "orders copying 1 0", "_connect-configs unlinked", "sql-* unlinked", "groups of connectors")
	p.awaitOffset("1", "billing")
	p.standby.want("link promote main --ignore-users", 1, "cannot be promoted")
	p.grant(p.standby.want("link status main", 1))

	p.standby.until("link status main", 0, "_connect-configs copying 1 0", standbyChangelog+" copying 1 0")
	p.awaitOffset("1", "connect-files", standbyQuery)
	p.standby.until("link promote main --ignore-users --dry-run", 0, "nothing is in the way")
}

// An upgrade of the source has the same effect as the loss of the role.
func TestStandbyKeepsTheStateThatItsSourceHides(t *testing.T) {
	p := startStandbyPair(t)
	const role = " gregor-standby link"
	p.source.do("role add" + role)
	p.link(allWithConnectors)
	p.standby.until("link status main", 0, "_connect-configs copying 1 0", standbyChangelog+" copying 1 0")
	p.awaitOffset("1", "connect-files", standbyQuery)

	p.source.do("role remove" + role)
	p.produce("orders", standbyChangelog)
	p.reset("3", "connect-files", standbyQuery, "billing")
	p.awaitOffset("3", "billing")
	p.standby.until("link status main", 1, "orders copying 1 0", "_connect-configs copying 1 -", standbyChangelog+" copying 1 -")
	if status := p.standby.want("link status main", 1); strings.Contains(status, "deleted") {
		t.Errorf("the link takes a topic for deleted: %s", status)
	}
	p.standby.until("status", 1, "may not read the state in", "does not copy all groups' offsets")
	p.grant(p.standby.want("status", 1))

	p.standby.until("link status main", 0, "_connect-configs copying 1 0", standbyChangelog+" copying 1 0")
	p.awaitOffset("3", "connect-files", standbyQuery)
	p.standby.want("link verify main --topic "+standbyChangelog, 0)
	p.standby.until("status", 0)
}

func TestFailoverNamesTheStateThatWasRefused(t *testing.T) {
	p := startStandbyPair(t)
	p.source.do("user allow link --consume _connect-* --right describeconfigs=_connect-*")
	p.link(allWithConnectors)
	p.standby.until("link status main", 1, "_connect-configs copying 1 0", "sql-* unlinked")
	p.source.node.Close()
	p.standby.until("link status main", 1, "error ")
	p.standby.want("link failover main", 0, "There is no copy of sql-*")
}

func TestLinkWithoutConnectorsNeedsOnlyTheGroupsOfSinks(t *testing.T) {
	p := startStandbyPair(t)
	p.source.do("role add gregor-standby link")
	p.link("--topics orders")
	p.awaitOffset("1", "connect-files")
	p.source.do("role remove gregor-standby link")
	p.reset("2", "connect-files")
	p.standby.until("link status main", 0, "orders copying 1 0", "group connect-files", "gregor role add")
	p.source.do("user allow link --right describe=group:connect-files")
	p.awaitOffset("2", "connect-files")
	p.standby.until("link promote main --ignore-users --dry-run", 0, "nothing is in the way")
}
