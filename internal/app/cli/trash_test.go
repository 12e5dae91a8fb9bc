package cli

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// entries returns the entries of the trash, the newest first.
func (sh *shell) entries() (all []wire.TrashEntry) {
	sh.t.Helper()
	if err := json.Unmarshal([]byte(sh.says("trash list -o json").stdout), &all); err != nil {
		sh.t.Fatal(err)
	}
	return all
}

func TestDeletedTopicComesBackWithThePrintedCommand(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.says("trash list", "no entries")
	sh.fillWithOldRecords("orders", "-c", "max.message.bytes=5000")
	sh.says("group reset billing --topic orders --to 1 --create")
	sh.says("topic delete orders --dry-run", "would lose 3 records", "billing has not read 2 records", "keeps the topic for 24 hours")
	deleted := sh.says("topic delete orders")
	if deleted.stdout != "deleted topic orders\n" {
		t.Error(deleted.text())
	}
	id := sh.entries()[0].ID
	sh.says("trash list", "ID TOPIC CAUSE USER WHEN RECORDS SIZE EXPIRES IN "+id+" orders deleted ANONYMOUS 2")
	sh.says("trash list other", "no entries")
	sh.says("trash restore "+id+" --dry-run", "would restore topic orders")
	sh.exits(1, "topic describe orders")
	sh.undo(deleted)
	sh.says("consume orders -e", "old older new")
	sh.says("config get --topic orders max.message.bytes", "5000")
	sh.says("group describe billing", "orders 0 1 3 2")
	sh.says("trash list", "restored as orders")

	sh.exits(1, "trash restore "+id, "topic orders exists", "--as NAME", "--replace")
	sh.exits(1, "trash restore nothing", "gregor trash list")
	sh.exits(1, "trash restore "+id+" --as copy --set retention.ms=soon", "retention.ms")
	sh.exits(2, "trash restore "+id+" --set retention.ms", "key=value")
	sh.says("trash restore "+id+" --as copy --set retention.ms=-1 -o json", `"stage": "done"`, "apply --prune")
	sh.says("config get --topic copy retention.ms", "-1")
	sh.says("produce orders later")
	sh.exits(1, "trash restore "+id+" --replace", "nothing was changed", "already restored", "--yes")
	sh.says("consume orders -e", "old older new later")
	replaced := sh.says("trash restore "+id+" --replace --yes", "restored topic orders", "the trash gets 4 records from topic orders")
	_, read, _ := strings.Cut(replaced.stderr, "to read the replaced topic: gregor ")
	sh.says(strings.TrimSpace(read))
	sh.says("consume -e orders-replaced-"+sh.entries()[0].ID, "old older new later")

	sh.says("trash empty --dry-run", "would discard 2 entries", "cannot be undone")
	sh.exits(2, "trash empty ''", "id is empty")
	sh.exits(1, "trash empty nothing", "gregor trash list")
	sh.says("trash empty "+id+" -o json", `"emptied": [ "`+id+`" ]`)
	sh.says("trash empty", "discarded 1 entry")
}

func TestScriptNeedsYesToReplaceWhatTheTrashCannotKeep(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("orders")
	sh.says("topic delete orders")
	replace := "trash restore " + sh.entries()[0].ID + " --replace"
	sh.says("topic create orders -c trash.retention.ms=0")
	sh.says("produce orders successor")
	sh.exits(1, replace, "nothing was changed", "cannot be undone", "--yes")
	sh.says("consume orders -e", "successor")
	sh.says(replace+" --yes", "restored topic orders")
}

func TestReplacementWarnsOfProducersThatKnowTooFewPartitions(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.says("topic create orders -p 3")
	sh.says("produce orders first")
	sh.says("topic delete orders")
	replace := "trash restore " + sh.entries()[0].ID + " --replace"
	sh.says("topic create orders -p 1")
	sh.says(replace+" --dry-run", "has fewer partitions")
	sh.says(replace, "restored topic orders", "has fewer partitions")
	if r := sh.says(replace + " --yes"); strings.Contains(r.text(), "fewer partitions") {
		t.Errorf("a warning about as many partitions: %s", r.text())
	}
}

func TestTrimsAndRetentionCanBeUndone(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("log.retention.check.interval.ms", "50"))
	sh.fillWithOldRecords("orders")
	sh.says("topic trim orders --before 1", "gregor trash restore")
	sh.undo(sh.says("topic trim orders --before 2", "can restore them as a new topic")) // may extend the first entry
	sh.says("consume orders-restored-"+sh.entries()[0].ID+" -e", "older")

	sh.fillWithOldRecords("pay", "-c", "retention.ms=864000000")
	shortened := sh.says("topic alter pay -c retention.ms=0", "the trash gets up to 3 records", "keeps the records", "gregor trash list")
	sh.untilOutput("pay retention ANONYMOUS", "trash", "list")
	sh.undo(shortened)
	sh.says("config get --topic pay retention.ms", "864000000")
	sh.says("trash restore " + sh.entries()[0].ID + " --as paid")
	sh.says("consume paid -e", "old older new")

	sh.fillWithOldRecords("logs")
	sh.says("config set --topic logs retention.ms=0 trash.retention.ms=0 --dry-run", "cannot be undone")
	sh.undo(sh.says("config set --broker-defaults log.retention.ms=3600000", "the trash gets up to 2 records from topic logs"))
	sh.says("config get --topic logs retention.ms", "604800000")
}

func TestPermanentDeletionsPassTheTrashBy(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", gregortest.StartCluster(t, 2).Addrs())
	sh.says("topic create orders -p 2 -r 1")
	sh.says("produce orders a b -p 0")
	sh.says("produce orders c d -p 1")
	sh.says("topic trim orders --before 1 --permanent", "orders 0 0 1 1 orders 1 0 1 1", "--permanent passes the trash by")
	sh.says("topic delete orders --permanent", "lost 2 records", "cannot be undone")
	sh.want("topic describe orders", 1, "does not exist")
	sh.says("topic delete orders --permanent --if-exists", "does not exist")
	if all := sh.entries(); len(all) > 0 {
		t.Errorf("%+v", all)
	}
}

func TestDrainAndRemovalNameTheEntriesThatNeedTheNode(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set("GREGOR_BOOTSTRAP", gregortest.StartCluster(t, 2).Addrs())
	for topic, replicas := range map[string]string{"single": "1", "double": "2"} {
		sh.says("topic create " + topic + " -p 2 -r " + replicas)
		sh.says("produce " + topic + " a -p 0")
		sh.says("produce " + topic + " b -p 1")
		sh.says("topic delete " + topic)
	}
	for _, line := range []string{"cluster drain 1 --dry-run", "cluster remove 1 --dry-run"} {
		sh.eventually("the trash would lose 1 entry", strings.Fields(line)...)
		sh.says(line, "2 records of topic single", "restore them first")
	}
}

func TestErasureNamesTheEntriesThatItDiscards(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("accounts")
	sh.says("topic trim accounts --before 1")
	sh.says("topic erase accounts --key a --dry-run", `would lose all records with the key "a"`, "the trash would lose 1 entry")
	sh.says("topic delete accounts")
	sh.exits(1, "topic erase accounts --key a", "the trash will lose 2 entries", "only discards its entries", "nothing was changed")
	id := sh.entries()[0].ID
	sh.says("topic erase accounts --key a --yes", "the trash will lose 2 entries", "discarded the trash's entries of topic accounts")
	sh.exits(1, "trash restore "+id, "was erased")
	sh.says("trash list", "gone: a key of the topic accounts was erased")
	sh.exits(1, "topic erase acounts --key a --yes", "does not exist")
}

func TestPruneSaysHowToUndoIt(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fillWithOldRecords("orders")
	sh.fillWithOldRecords("pay")
	const files = "topics:\n  - name: orders\n    config: {retention.ms: 3600000}\n"
	r := sh.run(files, "apply", "-f", "-", "--prune", "--dry-run")
	if !strings.Contains(r.stderr, "topic pay would lose 3 records") || !strings.Contains(r.stderr, "topic orders would lose up to 2 records") {
		t.Error(r.text())
	}
	sh.undo(sh.run(files, "apply", "-f", "-", "--prune", "--yes"))
	sh.says("consume pay -e", "old older new")
}

func TestResetOfStreamApplicationCanBeUndone(t *testing.T) {
	t.Parallel()
	n := startResetNode(t)
	const changelog = "app-totals-changelog"
	n.createInternal(changelog)
	n.sh.must("a=3\n", "produce", changelog, "--key-delimiter", "=")
	n.commit("app", streamTime, "in")
	n.sh.undo(n.sh.says("streams reset app --yes --delete-topic "+changelog, "the trash gets 1 record from topic "+changelog))
	n.sh.says("consume -e "+changelog, "3")
	n.wantCommit("app", 3, streamTime)
}

func TestTrashThatIsOffSaysHowToTurnItOn(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("trash.retention.ms", "0"))
	sh.fillWithOldRecords("orders")
	sh.says("topic delete orders --dry-run", "cannot be undone: the trash is off")
	_, remedy, _ := strings.Cut(sh.says("trash list").stderr, "turn it on with: gregor ")
	line, _, _ := strings.Cut(remedy, "\n")
	sh.says(line)
	sh.undo(sh.says("topic delete orders"))
}

func TestTrashFollowsPermissions(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.start()
	g.addUser("owner")
	g.do("user allow owner --right delete=mine", "topic create mine other -p 1", "produce mine a", "produce other b")
	g.as(host.AdminUser, "topic delete other")
	deleted := g.as("owner", "topic delete mine")
	found := undoLine.FindStringSubmatch(deleted.stderr)
	if deleted.status != 0 || found == nil || !strings.Contains(deleted.stderr, "not checked: the groups that read it") {
		t.Fatal(deleted.text())
	}
	if r := g.as("owner", "trash list"); !strings.Contains(r.stdout, "mine") || strings.Contains(r.stdout, "other") {
		t.Error(r.text())
	}
	for _, line := range []string{"trash restore " + strings.Fields(found[1])[2], "trash empty"} {
		if r := g.as("owner", line); r.status != 1 || !saysDenied.MatchString(r.stderr) {
			t.Errorf("%s: %s", line, r.text())
		}
	}
}
