package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// queryShell is a shell beside a node that runs continuous queries.
type queryShell struct {
	*shell
	node *daemon.Daemon
}

const roomForQueries = 1 << 30

func newQueryShell(t *testing.T) queryShell {
	t.Parallel()
	return startQueryNode(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"}, roomForQueries)
}

// startQueryNode takes the memory limit of the connectors.
func startQueryNode(t *testing.T, c host.Config, limit int64, more ...*connect.Plugin) queryShell {
	if c.Static == nil {
		c.Static = config.Static{}
	}
	for key, value := range map[string]string{"listeners": "127.0.0.1:0", "group.initial.rebalance.delay.ms": "0",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"} {
		c.Static[key] = value
	}
	sh := queryShell{newShell(t), apptest.StartWeb(t, c, web.Config{Connectors: append(testConnectors("4.4.0", 0, limit), more...)})}
	sh.set("GREGOR_BOOTSTRAP", sh.node.Addresses()[0].String())
	sh.set(command.ConnectVariable, sh.node.Web.URL()+"/connect")
	sh.set(command.RegistryVariable, sh.node.Web.URL()+"/registry")
	return sh
}

// send produces lines of the form "KEY VALUE" to a topic, which it creates with one partition. The value NULL is a tombstone.
func (sh queryShell) send(topic string, lines ...string) {
	sh.t.Helper()
	sh.says("topic create --if-not-exists -p 1 " + topic)
	sh.must(strings.Join(lines, "\n")+"\n", "produce", topic, "--key-delimiter", " ", "--null-value", "NULL")
}

func (sh queryShell) createTable(topic string, lines ...string) {
	sh.t.Helper()
	sh.says("topic create -p 1 -c cleanup.policy=compact " + topic)
	if lines != nil {
		sh.send(topic, lines...)
	}
}

// visit returns a line for send, with a time in minutes after 2026-01-01T00:00Z.
func visit(page string, minute int) string {
	at := time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC)
	return fmt.Sprintf(`%s {"page":%[1]q,"at":%q}`, page, at.Format(time.RFC3339))
}

// goWords matches the names and errors of the streams library.
var goWords = regexp.MustCompile(`streams: |Config\.|Errors\.|kgo\.|\bWith[A-Z]|On(Gap|Late|Process)|%!`)

func (sh queryShell) checkWording(text string) string {
	sh.t.Helper()
	if goWords.MatchString(text) {
		sh.t.Errorf("this message speaks of Go:\n%s", text)
	}
	return text
}

// sql runs a script that must succeed, and returns all that it prints.
func (sh queryShell) sql(script string, flags ...string) string {
	sh.t.Helper()
	r := sh.run("", append([]string{"sql", script}, flags...)...)
	if r.status != 0 {
		sh.t.Fatalf("%s:\n%s", script, r.text())
	}
	return sh.checkWording(r.stdout + r.stderr)
}

// rejection returns the error of a script, which must have a part.
func (sh queryShell) rejection(part, script string, flags ...string) string {
	sh.t.Helper()
	r := sh.run("", append([]string{"sql", script}, flags...)...)
	if r.status != command.StatusFailed || !strings.Contains(r.stderr, part) {
		sh.t.Fatalf("%s: want an error with %q, got\n%s", script, part, r.text())
	}
	return sh.checkWording(r.stderr)
}

// shows waits until DESCRIBE QUERY has all parts, and returns its lines as "property: value".
func (sh queryShell) shows(query string, parts ...string) (text string) {
	sh.t.Helper()
	sh.within(time.Minute, func(r result) bool {
		text = ""
		for line := range strings.Lines(r.stdout) {
			var row struct{ Property, Value string }
			if json.Unmarshal([]byte(line), &row) == nil {
				text += row.Property + ": " + row.Value + "\n"
			}
		}
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
	}, "sql", "DESCRIBE QUERY "+query, "-o", "json")
	return sh.checkWording(text)
}

// reaches waits until a SELECT has some rows, as lines of CSV in any order.
func (sh queryShell) reaches(script string, rows ...string) {
	sh.t.Helper()
	slices.Sort(rows)
	sh.within(time.Minute, func(r result) bool {
		got := strings.Fields(r.stdout)
		return r.status == 0 && len(got) > 0 && slices.Equal(slices.Sorted(slices.Values(got[1:])), rows)
	}, "sql", script, "-o", "csv")
}

// printed returns the remedy in a message.
func (sh queryShell) printed(pattern, message string) string {
	sh.t.Helper()
	remedy := regexp.MustCompile(pattern).FindString(message)
	if remedy == "" {
		sh.t.Fatalf("nothing matches %s in\n%s", pattern, message)
	}
	return remedy
}

// The patterns of remedies.
const (
	aSetting     = `SET '[^;]*;`
	aDeclaration = `CREATE TEMPORARY TABLE [^;]*;`
	aReset       = `RESET QUERY [^;]*;`
)

// state returns the groups and the internal topics of all queries.
func (sh queryShell) state() (names []string) {
	sh.t.Helper()
	for _, word := range strings.Split(sh.says("topic list -o json").stdout+sh.says("group list -o json").stdout, `"`) {
		if application, _ := wire.QueryApplicationOf(word); application != "" {
			names = append(names, word)
		}
	}
	return names
}

// awaitGone waits until some groups and topics of queries are deleted.
func (sh queryShell) awaitGone(names []string) {
	sh.t.Helper()
	isOld := func(name string) bool { return slices.Contains(names, name) }
	sh.within(time.Minute, func(result) bool { return !slices.ContainsFunc(sh.state(), isOld) }, "topic", "list")
}

func (sh queryShell) awaitNoState() {
	sh.t.Helper()
	sh.within(time.Minute, func(result) bool { return sh.state() == nil }, "topic", "list")
}
