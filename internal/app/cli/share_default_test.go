package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The group has no configs for dead letters. It only shortens the minute before a job's last attempt.
func TestFailedJobIsCountedAndRedrivenWithoutSetup(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.must("", "topic", "create", "jobs", "--partitions", "1")
	sh.must("", "group", "reset", "workers", "--topic", "jobs", "--to", "earliest", "--create", "--share")
	sh.must("", "config", "set", "--group", "workers", "share.redelivery.delay.max.ms=200")
	sh.must("", "produce", "jobs", "secret", "-H", "trace=7")
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	work := func(answer kgo.AckStatus) (job *kgo.Record) {
		for job == nil {
			sh.must("", "produce", "jobs", "good")
			for r := range worker.PollFetches(ctx).RecordsAll() {
				if string(r.Value) == "good" {
					r.Ack(kgo.AckAccept)
				} else {
					job = r
					r.Ack(answer)
				}
			}
			if err := worker.FlushAcks(ctx); err != nil || ctx.Err() != nil {
				t.Fatal("the job has not arrived:", err)
			}
		}
		return job
	}
	for range 5 {
		work(kgo.AckRelease)
	}
	if r := sh.run("", "group", "redrive", "workers", "--dry-run"); r.status != 0 {
		t.Fatal(r.text())
	}
	sh.eventually("dead letters 1; to return them, run: gregor group redrive workers", "group", "describe", "workers")
	sh.eventually(`"dead_letters": 1`, "group", "describe", "workers", "-o", "json")
	sh.eventually("failed jobs 1 in workers;", "status")
	letters := sh.must("", "consume", "_gregor-dead-letters.workers", "--from-beginning", "--until", "end", "--json")
	if strings.Contains(letters, "secret") || strings.Contains(letters, "trace") {
		t.Errorf("the dead letter has a copy of the job: %s", letters)
	}
	if got := sh.must("", "group", "redrive", "workers"); got != "returned 1 record from _gregor-dead-letters.workers\n" {
		t.Fatal(got)
	}
	if job := work(kgo.AckAccept); string(job.Value) != "secret" || len(job.Headers) != 1 {
		t.Errorf("the worker got %+v", job)
	}
	sh.eventually("dead letters 0\n", "group", "describe", "workers")

	// A topic that the group names later does not hide the earlier letters.
	sh.must("", "produce", "jobs", "second")
	work(kgo.AckReject)
	sh.eventually("dead letters 1;", "group", "describe", "workers")
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	sh.must("", "produce", "jobs", "third")
	work(kgo.AckReject)
	sh.eventually("dead letters up to 2;", "group", "describe", "workers")
	if got := sh.must("", "group", "redrive", "workers"); got != "returned 2 records from dlq.jobs and _gregor-dead-letters.workers\n" {
		t.Fatal(got)
	}
	sh.eventually("dead letters 0\n", "group", "describe", "workers")

	worker.Close()
	sh.says("group delete workers --dry-run", "_gregor-dead-letters.workers")
}

func TestRedriveSaysHowToGrantThePermissionForConfigs(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	g.start()
	g.addUser("ann")
	g.do("topic create jobs -p 1", "group reset workers --topic jobs --to earliest --create --share",
		"user allow ann --consume jobs --produce jobs --consume _gregor-dead-letters.workers --group workers --group workers-redrive")
	denial := g.want("ann", "group redrive workers", 1, "the permission DescribeConfigs", "gregor user allow ann ")
	_, remedy, _ := strings.Cut(denial, "run: gregor ")
	remedy, _, _ = strings.Cut(remedy, "\n")
	g.do(remedy)
	g.want("ann", "group redrive workers", 0, "returned 0 records")
}
