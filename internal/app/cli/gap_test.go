package cli

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

func TestConsumeReportsGapOrStopsThere(t *testing.T) {
	start(t)
	const gap = "offsets 1 to 2 of "
	for topic, rest := range map[string]string{"emptied": "", "trimmed": "d\n"} {
		must(t, "", "topic", "create", topic, "-p", "1")
		must(t, "a\nb\nc\n"+rest, "produce", topic)
		must(t, "", "group", "reset", topic, "--topic", topic, "--to", "1", "--create")
		must(t, "", "topic", "trim", topic, "--before", "3")
		r := run("", "consume", topic, "-e", "-g", topic, "--on-gap", "stop")
		if r.status != 1 || r.stdout != "" || !strings.Contains(r.stderr, gap+topic) {
			t.Errorf("stop: %s", r.text())
		}
		r = run("", "consume", topic, "-e", "--offset", "1", "--on-gap", "stop")
		if r.status != 1 || r.stdout != "" || !strings.Contains(r.stderr, gap+topic) {
			t.Errorf("a deleted start: %s", r.text())
		}
		r = run("", "consume", topic, "-e", "-g", topic)
		if r.status != 0 || r.stdout != rest || !strings.Contains(r.stderr, gap+topic) {
			t.Errorf("continue: %s", r.text())
		}
		must(t, "", "consume", topic, "-e", "-g", topic, "--on-gap", "stop") // the group has passed the gap
		must(t, "", "consume", topic, "-e", "--on-gap", "stop")              // a new reader has missed nothing
	}
}

func TestConsumeFailsWhenItsTopicIsDeleted(t *testing.T) {
	start(t)
	must(t, "", "topic", "create", "t", "-p", "1")
	must(t, "", "produce", "t", "first")
	p := process(t, "consume", "t")
	harness.Eventually(t, "the record is printed", func() bool { return strings.Contains(p.Log(), "first") })
	must(t, "", "topic", "delete", "t")
	harness.Eventually(t, "the command exits", func() bool { return !p.Running() })
	if p.Err() == nil || !strings.Contains(p.Log(), `topic "t" was deleted`) {
		t.Errorf("the command ended with %v: %s", p.Err(), p.Log())
	}
}

func TestRedriveTrustsAnotherTopicOnlyOnRequest(t *testing.T) {
	start(t)
	must(t, "", "topic", "create", "jobs", "-p", "1")
	must(t, "", "produce", "jobs", "one")
	must(t, "", "group", "reset", "workers", "--topic", "jobs", "--to", "earliest", "--create", "--share")
	must(t, "", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	must(t, `{"value":null}`, "produce", "dlq.jobs", "--json", "-H", "__dlq.errors.group=workers", "-H", "__dlq.errors.topic=jobs",
		"-H", "__dlq.errors.partition=0", "-H", "__dlq.errors.offset=0", "-H", "__dlq.errors.topic.id=q1Sh-9_ISia_zwGINzRvyQ")
	for flag, want := range map[string]string{"--ignore-topic-id=false": "created again", "--ignore-topic-id": "returned 1 record"} {
		if r := run("", "group", "redrive", "workers", "--dry-run", flag); !strings.Contains(r.text(), want) {
			t.Errorf("%s: %s", flag, r.text())
		}
	}
}
