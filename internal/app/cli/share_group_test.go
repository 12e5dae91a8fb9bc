package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestGroupCommandsManageShareGroups(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "jobs", "--partitions", "1")
	sh.must("", "topic", "create", "dlq.jobs", "-c", "errors.deadletterqueue.group.enable=true")
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	sh.must("one\ntwo\nthree\n", "produce", "jobs", "-H", "trace=7")
	sh.must("", "group", "reset", "workers", "--topic", "jobs", "--to", "earliest", "--create", "--share")
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ClientID("worker"), kgo.ShareGroup("workers"),
		kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
		if r.Offset < 2 {
			r.Ack(kgo.AckReject)
		} else {
			r.Ack(kgo.AckAccept)
		}
	})
	want := func(text string, args ...string) {
		t.Helper()
		if r := sh.run("", args...); r.status != 0 ||
			!strings.Contains(strings.Join(strings.Fields(r.stdout), " "), text) {
			t.Fatalf("%v: %q is missing from:\n%s", args, text, r.text())
		}
	}
	for ctx.Err() == nil && !strings.Contains(sh.must("", "group", "describe", "workers"), "lag          0") {
		time.Sleep(10 * time.Millisecond)
	}
	want("START END LAG MEMBERS CLIENTS jobs 0 3 3 0 1 worker", "group", "describe", "workers")
	want("workers Stable share 0 1 0", "group", "list", "--lag")
	worker.Close()

	sh.must("", "topic", "trim", "jobs", "--before", "1")
	want("returned 1 record from dlq.jobs skipped 1 dead letter", "group", "redrive", "workers", "--dry-run")
	want("returned 1 record", "group", "redrive", "workers")
	want("returned 0 records", "group", "redrive", "workers")
	want(`"two"`, "consume", "jobs", "--offset", "3", "--until", "end", "--json")
	want(`"trace"`, "consume", "jobs", "--offset", "3", "--until", "end", "--json")

	want("jobs 0 3 2 -1", "group", "reset", "workers", "--to", "-1")
	want("jobs 0 2 4 2", "group", "describe", "workers")
	want("deleted the offsets", "group", "delete", "workers", "--topic", "jobs")
	want("deleted group workers", "group", "delete", "workers")
}

func TestRedriveKeepsExpiry(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "jobs", "--partitions", "1", "-c", "timed.delivery.enable=true")
	sh.must("", "topic", "create", "dlq.jobs", "--partitions", "1", "-c", "errors.deadletterqueue.group.enable=true")
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs",
		"errors.deadletterqueue.copy.record.enable=true")
	sh.must("", "produce", "jobs", "fresh", "-H", "expires-at=9000000000000")
	sh.must("", "group", "reset", "workers", "--topic", "jobs", "--to", "earliest", "--create", "--share")
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	worker.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
	worker.Close()
	sh.eventually("expires.at=9000000000000", "consume", "dlq.jobs", "--from-beginning", "--until", "end", "-f", `%h\n`)
	sh.must("", "produce", "dlq.jobs", "stale", "-H", "__dlq.errors.group=workers", "-H", "__dlq.errors.topic=jobs",
		"-H", "__dlq.errors.partition=0", "-H", "__dlq.errors.offset=0", "-H", "__dlq.errors.expires.at=1000000000000")
	sh.must("", "topic", "trim", "jobs", "--before", "1")
	if r := sh.run("", "group", "redrive", "workers"); r.status != 0 || !strings.Contains(r.text(), "has expired") {
		t.Fatal(r.text())
	}
	got := sh.must("", "consume", "jobs", "--from-beginning", "--until", "end", "-f", `%v %h\n`)
	if got != "fresh expires-at=9000000000000\n" {
		t.Fatalf("the topic has %q", got)
	}
}
