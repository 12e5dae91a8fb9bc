//go:build integration && linux

package guides

import (
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// volatile matches what differs from one run to the next: times, ids, hashes, sizes, ages and the state of the disk.
var volatile = regexp.MustCompile(`\d{4}-\S+Z|[\w-]{22,}|\d+ GB free.*|[\d.]+ kB|\d+ (m?s ago|batch|objects)`)

// likePrinted returns a pattern for the output that a page shows for a command, apart from its volatile values and from what
// the other expressions match. The page can thus show real values in place of wildcards.
func (r *reader) likePrinted(page, start string, others ...string) string {
	for _, c := range commandsOf(r.T, "../../../"+page) {
		if strings.HasPrefix(c.text, start) && c.output != "" {
			output := volatile.ReplaceAllString(c.output, "…")
			for _, other := range others {
				output = regexp.MustCompile(other).ReplaceAllString(output, "…")
			}
			return outputPattern(output)
		}
	}
	r.Fatalf("%s shows no output of %q", page, start)
	return ""
}

func TestMigration(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("new", "gregor start --set link.sync.interval.ms=200", serving)
	startOld := func() {
		r.open("old", "gregor start --data-dir old --listen 127.0.0.2:9092 --http off --set link.sync.interval.ms=200", serving)
	}
	startOld()
	wentBack := func() { r.until("gregor consume orders -e -b old:9092 | wc -l", "3001") }
	r.run("seq 3000 | gregor produce orders --create -b old:9092", "")
	copied := func() { r.until("gregor consume payments -e | wc -l", "100") }
	const migrate, standby = "docs/start/migrate.md", "docs/operate/standby.md"
	r.follow([]string{migrate, standby}, map[string]step{
		"gregor link status old":     {waits: true, want: r.likePrinted(migrate, "gregor link status", "contact.*")},
		"gregor link verify":         {want: r.likePrinted(migrate, "gregor link verify")},
		"gregor link promote old --": {waits: true},
		"gregor connect -b":          {before: func() { r.run("echo new | gregor produce orders", "") }, serves: true, want: "8093"},
		"gregor connector create":    {waits: true},
		"gregor connector offsets":   {before: wentBack, waits: true, want: r.likePrinted(migrate, "gregor connector offsets")},
		"gregor link delete old":     {after: func() { r.stop("gregor connect -b", syscall.SIGTERM) }},
		"gregor link delete main":    {before: func() { startOld(); r.run("echo new | gregor produce payments", "") }},
		"gregor link promote back":   {after: func() { r.run("gregor consume payments -e -b old:9092 | wc -l", "101") }},
		"gregor link create main":    {before: func() { r.run("seq 100 | gregor produce payments --create -b old:9092", "") }, after: copied},
		"gregor link failover":       {before: func() { r.stop("old", syscall.SIGKILL) }, want: "What may be lost", after: copied},
	})
}

func TestTopicsAndBackup(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	const node, restored = "gregor start --data-dir data", "gregor start --data-dir new"
	const restoreTopic, restoreAll = "gregor restore --from file://$PWD/bucket --topic", "gregor restore --from file://$PWD/bucket --data-dir"
	prices := func() { r.run("gregor consume prices -e", "25\n") }
	const topics, backup = "docs/use/topics.md", "docs/operate/backup.md"
	const moments = "restorable.*" // the first moment can come before the answer
	r.follow([]string{"docs/operate/bucket.md", topics, "docs/reference/configuration.md", backup}, map[string]step{
		node:                    {serves: true, want: serving, after: func() { r.run("gregor doctor --bucket file://$PWD/bucket || true", "can be written") }},
		"gregor config get":     {want: `retention.ms +3600000`},
		"gregor topic describe": {waits: true, want: r.likePrinted(topics, "gregor topic describe")},
		"gregor backup start":   {want: r.likePrinted(backup, "gregor backup start", moments)},
		"gregor backup now":     {want: r.likePrinted(backup, "gregor backup now")},
		"gregor backup verify":  {want: r.likePrinted(backup, "gregor backup verify")},
		"gregor backup resume":  {want: r.likePrinted(backup, "gregor backup resume", moments)},
		restoreAll:              {want: r.likePrinted(backup, restoreAll)},
		restoreTopic: {want: r.likePrinted(backup, restoreTopic), after: func() {
			prices()
			r.run("gregor backup now", "")
			r.stop(node, syscall.SIGINT)
		}},
		restored: {serves: true, want: serving, after: prices},
		"tar":    {before: func() { r.stop(restored, syscall.SIGINT) }},
		"gregor start": {serves: true, want: serving, after: func() {
			prices()
			r.run("gregor config get --topic prices cleanup.policy", "compact")
		}},
	})
}

func TestClusterAndUpgrade(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	const cluster, node = "docs/operate/cluster.md", "gregor start --data-dir data-"
	const replacement = node + "2 --listen 127.0.0.1:9094 --node-id"
	starts := step{serves: true, want: serving}
	r.follow([]string{cluster, "docs/operate/upgrade.md"}, map[string]step{
		node + "0": starts, node + "1": starts, node + "2": starts, node + "3": starts,
		"gregor start --listen 10.": {skip: true}, "systemctl": {skip: true},
		"gregor partition elect --unclean": {skip: true}, "gregor cluster remove 2": {skip: true}, // no partition is lost

		"gregor cluster describe": {waits: true, want: r.likePrinted(cluster, "gregor cluster describe", `\d+|leader|follower`), after: func() {
			r.until("gregor cluster describe", "follower.*follower")
		}},
		"gregor topic alter":      {want: `topic payments has 3 replicas\n$`, before: func() { r.run("gregor topic create payments -r 1", "") }},
		"gregor cluster drain":    {want: ".*"}, // the moves depend on what the new node has received by now
		"gregor cluster remove 3": {waits: true, before: func() { r.stop(node+"3", syscall.SIGTERM) }},
		replacement: {serves: true, want: serving, before: func() {
			r.until("gregor cluster what-if --lose 2", "^safe")
			r.stop(node+"2", syscall.SIGKILL)
			r.until("rm -rf data-2; ! gregor status", "degraded.*fenced.*Node 2 is down")
		}},
		"gregor cluster what-if": {waits: true, want: r.likePrinted("docs/operate/upgrade.md", "gregor cluster what-if", `\d+ replicas`)},
		"until ": {want: "ready", before: func() { // the wait ends although a connector has failed
			r.run("echo no JSON | gregor produce payments; gregor connector create name=broken topics=payments "+
				"connector.class=io.aiven.kafka.connect.http.HttpSinkConnector http.url=http://127.0.0.1:1 "+
				"http.authorization.type=none value.converter=JsonConverter", "created")
			r.stop(node+"0", syscall.SIGTERM) // it has the usual HTTP port
			r.open(node+"0", node+"0 --listen 127.0.0.1:9092", serving)
			r.until("! gregor status", "broken has a failed task")
		}},
	})
}

func TestApplyAndErase(t *testing.T) {
	r := isolate(t, func(string) {})
	if r == nil {
		return
	}
	r.install()
	r.open("node", "gregor start", serving)
	r.run(`gregor topic create orders -c retention.ms=604800000; echo ann=1 | gregor produce accounts --create -f '%k=%v\n'`, "")
	const apply, erase, plan = "docs/operate/apply.md", "docs/operate/erase.md", "gregor apply -f cluster.yaml --dry-run"
	r.follow([]string{apply, erase}, map[string]step{
		"gregor export": {after: func() {
			r.run("sed -i s/604800000/86400000/ cluster.yaml; "+plan+" && exit 1 || test $? = 3", r.likePrinted(apply, plan))
		}},
		plan:                 {skip: true}, // the step above runs it, and expects its exit status
		"gregor topic erase": {want: r.likePrinted(erase, "gregor topic erase")},
	})
}
