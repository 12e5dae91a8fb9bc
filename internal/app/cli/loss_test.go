package cli

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// exits runs a command line, and checks its status and that its output has some texts. It ignores column widths.
func (sh *shell) exits(status int, line string, texts ...string) result {
	sh.t.Helper()
	r := sh.run("", words(sh.t, line)...)
	if r.status != status {
		sh.t.Fatalf("gregor %s:\n%s", line, r.text())
	}
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(r.stdout+r.stderr), " "), text) {
			sh.t.Errorf("gregor %s: %q is missing from:\n%s", line, text, r.text())
		}
	}
	return r
}

func (sh *shell) says(line string, texts ...string) result {
	sh.t.Helper()
	return sh.exits(0, line, texts...)
}

// fillWithOldRecords creates a topic with one partition, two records that are three days old, and a new one.
func (sh *shell) fillWithOldRecords(topic string, flags ...string) {
	sh.t.Helper()
	sh.must("", append([]string{"topic", "create", topic, "-p", "1"}, flags...)...)
	old := time.Now().Add(-72 * time.Hour).UnixMilli()
	sh.must(fmt.Sprintf(`{"key":"a","value":"old","timestamp":%d}{"key":"a","value":"older","timestamp":%[1]d}`, old), "produce", topic, "--json")
	sh.must(`{"key":"b","value":"new"}`, "produce", topic, "--json")
}

var undoLine = regexp.MustCompile(`(?m)^gregor: to undo: gregor (.*)$`)

// undo runs the commands with which a command has said that it can be undone.
func (sh *shell) undo(r result) {
	sh.t.Helper()
	found := undoLine.FindStringSubmatch(r.stderr)
	if found == nil {
		sh.t.Fatalf("there is no way back:\n%s", r.text())
	}
	for line := range strings.SplitSeq(found[1], " && gregor ") {
		sh.says(line)
	}
}

func TestTrimOfACompactedTopicGivesItsReason(t *testing.T) {
	sh := newShell(t)
	sh.start()
	for topic, flags := range map[string]string{"prices": "", "rates": " --permanent --yes"} {
		sh.fillWithOldRecords(topic, "-c", "cleanup.policy=compact")
		line := "topic trim " + topic + " --before 2" + flags
		remedy := "config set --topic " + topic + " cleanup.policy=compact,delete retention.ms=-1 retention.bytes=-1"
		sh.exits(1, line, "cleanup.policy=compact does not allow", "gregor "+remedy)
		sh.says(remedy)
		sh.says(line)
		if left := sh.must("", "consume", topic, "-e"); left != "new\n" {
			t.Errorf("after the remedy and gregor %s, the topic has %q", line, left)
		}
	}
}

func TestTrimNamesDelayedRecords(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.says("topic create jobs -p 1 -c timed.delivery.enable=true -c retention.ms=-1")
	sh.says("produce jobs a b c --delay 6d")
	const pending = "0 records and 3 delayed records that are not due yet"
	sh.eventually("would lose "+pending, "topic", "trim", "jobs", "--before", "latest", "--dry-run")
	sh.says("topic trim jobs --before latest --dry-run -o json", `"delayed": 3`)
	sh.says("topic trim jobs --before 1 --dry-run", "up to 1 delayed record that")
	sh.says("topic delete jobs --dry-run", "would delete topic jobs", "would lose "+pending)
	sh.says("topic trim jobs --before @-1ms", "DELETED DELAYED jobs 0 0 3 0 3", "the trash gets "+pending+" from topic jobs")
}

func TestTrimNamesUnfinishedJobsAndUnreadRecords(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.says("topic create jobs -p 1")
	sh.says("produce jobs a b c d")
	sh.says("group reset billing --topic jobs --to 1 --create")
	sh.says("group reset workers --topic jobs --to earliest --create --share")
	sh.says("config set --group workers share.redelivery.delay.ms=600000")
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
		if r.Offset%2 == 0 {
			r.Ack(kgo.AckRelease)
		} else {
			r.Ack(kgo.AckAccept)
		}
	})
	worker.Close()
	sh.eventually("share group workers has not finished 2 jobs", "topic", "trim", "jobs", "--before", "latest", "--dry-run")
	sh.says("topic trim jobs --before 2 --dry-run", "would lose 2 records", "billing has not read 1 record", "not finished up to 2 jobs")
	sh.says("topic delete jobs --dry-run -o json", `"deleted": false`, `"what": "4 records"`, "the committed offsets of groups billing, workers go")
	sh.says("topic trim jobs --before latest", "the trash gets 4 records", "billing has not read 3 records", "not finished 2 jobs")
}

func TestOffsetsOfGroupsCanBeSetBack(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	for _, topic := range []string{"orders", "pay"} {
		sh.says("topic create " + topic + " -p 3")
		for p := range 3 {
			sh.says(fmt.Sprintf("produce %s a b c d -p %d", topic, p))
		}
	}
	sh.says("topic trim pay --before 2")
	for _, group := range []string{"g", "'a group'", "--group=-g", "workers"} {
		create := " --create"
		if group == "workers" {
			create += " --share"
		}
		sh.says("group reset " + group + " --offsets orders:0=1,2=3 --offsets pay:0=2,1=4,2=1" + create)
		state := func() string { return sh.says("group describe " + group + " -o json").stdout }
		before := state()
		for _, change := range []string{"reset %s --to latest --topic orders", "reset %s --to earliest --topic pay:1,2", "delete %s --topic pay", "delete %s"} {
			line := "group " + fmt.Sprintf(change, group)
			sh.says(line+" --dry-run", "would lose its committed offset in")
			outcome := "lost its committed offset in"
			if strings.HasPrefix(change, "reset") {
				outcome = "which changed its committed offset in"
			}
			r := sh.says(line+" -b "+b.Addr(), outcome, "-b "+b.Addr())
			if state := sh.run("", words(t, "group describe "+group+" -o json")...); state.stdout == before {
				t.Errorf("gregor %s has changed nothing", line)
			}
			if sh.undo(r); state() != before {
				t.Errorf("after gregor %s:\n%sthe group is\n%sand was\n%s", line, r.text(), state(), before)
			}
		}
	}
	sh.exits(1, "group reset g --offsets orders:0=5", "beyond the end of orders-0")
	sh.exits(1, "group reset g --offsets orders:7=0", "7")
	sh.exits(2, "group reset g --offsets orders:0=1 --to latest", "cannot be used with")
	for _, wrong := range []string{"orders", "orders:0", "orders:0=-1", "orders:0=1,0=2", ":0=1"} {
		sh.exits(2, "group reset g --offsets "+wrong, "invalid --offsets")
	}
	sh.exits(1, "group delete missing --dry-run", "does not exist")
}

func TestLossesOfPartitionWithoutLeaderAreUnknown(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	c := gregortest.StartCluster(t, 2)
	sh.set("GREGOR_BOOTSTRAP", c.Brokers[0].Addr())
	sh.says("topic create orders -p 2 -r 1")
	if r := sh.says("partition elect orders --unclean --dry-run"); strings.Contains(r.stderr, "lose") {
		t.Error(r.text())
	}
	c.Brokers[1].Stop()
	sh.eventually("the records that only its offline replicas have", "partition", "elect", "orders", "--unclean", "--dry-run")
	sh.says("topic delete orders --dry-run", "an unknown number of records", "has no leader", "once node 1 is back", "not certain")
	sh.says("cluster remove 1 --discard-data --dry-run", "it has the only copy of orders-")
}

func TestWhatWasNotCheckedIsNeverNothing(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.fillWithOldRecords("orders")
	versions := kversion.Stable() // a client that cannot make the checks
	for _, key := range []kmsg.Key{kmsg.ListOffsets, kmsg.ListGroups, kmsg.DescribeGroups, kmsg.DescribeConfigs, kmsg.DescribeLogDirs} {
		versions.SetMaxKeyVersion(key.Int16(), -1)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.MaxVersions(versions))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	s, ctx := loss.Surveyor{Admin: admin.New(client, time.Minute), Patience: time.Minute}, t.Context()
	for name, report := range map[string]loss.Report{
		"deletion": s.Deletion(ctx, []string{"orders"}, false),
		"config":   s.ConfigChange(ctx, admin.TopicResource("orders"), []admin.ConfigChange{{Key: "retention.ms", Value: new("1")}}),
		"group":    s.GroupDeletion(ctx, "g", ""),
		"erasure":  s.Erasure(ctx, "orders"),
		"backup":   s.BackupRetention(ctx, time.Hour),
	} {
		if !report.Irreversible() || len(report[0].NotChecked) == 0 || strings.HasPrefix(report[0].What, "0") {
			t.Errorf("%s: %+v", name, report)
		}
	}
}

func TestUndoAsksATrashThatDidNotAnswerTheSurvey(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	surveyor := func(versions *kversion.Versions) loss.Surveyor {
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.MaxVersions(versions))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return loss.Surveyor{Admin: admin.New(client, time.Minute), Patience: time.Minute}
	}
	deleteUnchecked := func(configs string) loss.Report {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.DescribeLogDirs.Int16(), -1) // it carries the question
		cannotAsk := surveyor(versions)
		sh.says("topic create orders " + configs)
		sh.says("produce orders first")
		report := cannotAsk.Deletion(t.Context(), []string{"orders"}, false)
		sh.says("topic delete orders")
		undo := cannotAsk.Undo(t.Context(), report)
		told := fmt.Sprint(undo.Losses[0].Clauses(loss.Did), undo.Notes)
		if !strings.Contains(told, "may have lost") || !strings.Contains(told, "gregor trash list") {
			t.Errorf("without an answer: %s", told)
		}
		return report
	}
	s := surveyor(kversion.Stable())
	for range 2 { // the second time, the name has an earlier entry
		undo := s.Undo(t.Context(), deleteUnchecked(""))
		told := fmt.Sprint(undo.Losses[0].Clauses(loss.Did))
		if undo.Line() != "gregor trash restore "+sh.entries()[0].ID || !strings.Contains(told, "keeps the topic for 24 hours") {
			t.Errorf("a topic that is kept: %s; to undo: %q", told, undo.Line())
		}
	}
	if undo := s.Undo(t.Context(), deleteUnchecked("-c trash.retention.ms=0")); undo.Line() != "" || !undo.Losses.Irreversible() {
		t.Errorf("a topic that is not kept: %+v", undo)
	}
}

func TestSurveyBlamesNoNodeThatItHasNotAsked(t *testing.T) {
	t.Parallel()
	o := newOperator(t, gregortest.Start(t).Addr())
	o.says("topic create orders")
	o.says("produce orders first")
	s := loss.Surveyor{Admin: admin.New(o.client, time.Minute), Patience: time.Minute}
	s.Deletion(t.Context(), []string{"orders"}, false) // fills the client's cache
	s.Patience = 0
	told := fmt.Sprint(s.Deletion(t.Context(), []string{"orders"}, false)[0].NotChecked)
	if !strings.Contains(told, "the clients that use it (no answer in time)") {
		t.Error(told)
	}
}

func TestCompactionOfDistinctKeysIsNoLoss(t *testing.T) {
	sh := newShell(t)
	sh.start()
	for topic, last := range map[string]string{"distinct": `{"key":"c","value":"3"}`, "repeated": `{"key":"a","value":"3"}`} {
		sh.says("topic create " + topic + " -p 1")
		sh.must(`{"key":"a","value":"1"}{"key":"b","value":"2"}`+last, "produce", topic, "--json")
		r := sh.says("config set --topic " + topic + " cleanup.policy=compact")
		if strings.Contains(r.stderr, "lost some of 3 records") != (topic == "repeated") {
			t.Errorf("%s: %s", topic, r.text())
		}
	}
}
