package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

func TestConsumeReportsGapOrStopsThere(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	const gap = "offsets 1 to 2 of "
	for topic, rest := range map[string]string{"emptied": "", "trimmed": "d\n"} {
		sh.must("", "topic", "create", topic, "-p", "1")
		sh.must("a\nb\nc\n"+rest, "produce", topic)
		sh.must("", "group", "reset", topic, "--topic", topic, "--to", "1", "--create")
		sh.must("", "topic", "trim", topic, "--before", "3")
		r := sh.run("", "consume", topic, "-e", "-g", topic, "--on-gap", "stop")
		if r.status != 1 || r.stdout != "" || !strings.Contains(r.stderr, gap+topic) {
			t.Errorf("stop: %s", r.text())
		}
		r = sh.run("", "consume", topic, "-e", "--offset", "1", "--on-gap", "stop")
		if r.status != 1 || r.stdout != "" || !strings.Contains(r.stderr, gap+topic) {
			t.Errorf("a deleted start: %s", r.text())
		}
		r = sh.run("", "consume", topic, "-e", "-g", topic)
		if r.status != 0 || r.stdout != rest || !strings.Contains(r.stderr, gap+topic) {
			t.Errorf("continue: %s", r.text())
		}
		sh.must("", "consume", topic, "-e", "-g", topic, "--on-gap", "stop") // the group has passed the gap
		sh.must("", "consume", topic, "-e", "--on-gap", "stop")              // a new reader has missed nothing
	}
}

func TestConsumeFailsWhenItsTopicIsDeleted(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must("", "produce", "t", "first")
	p := sh.process("consume", "t")
	harness.Eventually(t, "the record is printed", func() bool { return strings.Contains(p.Log(), "first") })
	sh.must("", "topic", "delete", "t")
	harness.Eventually(t, "the command exits", func() bool { return !p.Running() })
	if p.Err() == nil || !strings.Contains(p.Log(), `topic "t" was deleted`) {
		t.Errorf("the command ended with %v: %s", p.Err(), p.Log())
	}
}

func TestConsumeJoinsAgainWhenItsGroupDropsIt(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(sh.start().Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must("", "produce", "t", "first")
	sh.must("", "group", "reset", "g", "--topic", "t", "--to", "earliest", "--create")
	p := sh.process("consume", "t", "-g", "g", "--offset", "end")
	harness.Eventually(t, "the record is printed", func() bool { return strings.Contains(p.Log(), "first") })

	groups, err := kadm.NewClient(client).DescribeGroups(t.Context(), "g")
	if err != nil || len(groups["g"].Members) != 1 {
		t.Fatalf("the group is %+v: %v", groups, err)
	}
	leave := kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: groups["g"].Members[0].MemberID}}}
	if _, err := leave.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"second", "third"} { // the first may still reach the dropped member
		sh.must("", "produce", "t", value)
		harness.Eventually(t, value+" is printed", func() bool { return strings.Contains(p.Log(), value) || !p.Running() })
		harness.Eventually(t, "the user is told", func() bool { return strings.Contains(p.Log(), "lost the partitions") || !p.Running() })
	}
	if !p.Running() {
		t.Errorf("the command ended with %v: %s", p.Err(), p.Log())
	}
}

func TestRedriveTrustsAnotherTopicOnlyOnRequest(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.must("", "topic", "create", "jobs", "-p", "1")
	sh.must("", "produce", "jobs", "one")
	sh.must("", "group", "reset", "workers", "--topic", "jobs", "--to", "earliest", "--create", "--share")
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	sh.must(`{"value":null}`, "produce", "dlq.jobs", "--json", "-H", "__dlq.errors.group=workers", "-H", "__dlq.errors.topic=jobs",
		"-H", "__dlq.errors.partition=0", "-H", "__dlq.errors.offset=0", "-H", "__dlq.errors.topic.id=q1Sh-9_ISia_zwGINzRvyQ")
	for flag, want := range map[string]string{"--ignore-topic-id=false": "created again", "--ignore-topic-id": "returned 1 record"} {
		if r := sh.run("", "group", "redrive", "workers", "--dry-run", flag); !strings.Contains(r.text(), want) {
			t.Errorf("%s: %s", flag, r.text())
		}
	}
}
