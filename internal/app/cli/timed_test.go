package cli

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDelayedAndExpiredRecordsAreHidden(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	fails := func(text string, args ...string) {
		t.Helper()
		if r := sh.run("", args...); r.status == 0 || !strings.Contains(r.text(), text) {
			t.Fatalf("%v: %q is missing from:\n%s", args, text, r.text())
		}
	}
	sh.must("", "topic", "create", "jobs", "--partitions", "1")
	fails("timed.delivery.enable=true", "produce", "jobs", "x", "--delay", "1h")
	sh.must("", "produce", "jobs", "before", "-H", "deliver-at=2999-01-01T00:00:00Z")
	sh.must("", "topic", "alter", "jobs", "-c", "timed.delivery.enable=true")
	fails("cannot be turned off", "topic", "alter", "jobs", "-c", "timed.delivery.enable=false")
	fails("cannot be compacted", "topic", "alter", "jobs", "-c", "cleanup.policy=compact")
	fails("use a duration", "produce", "jobs", "x", "--delay", "soon")
	fails("Unix milliseconds", "produce", "jobs", "x", "-H", "deliver-at=soon")

	due := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	sh.must("", "produce", "jobs", "later", "later", "--delay", due, "-z", "zstd")
	sh.must("", "produce", "jobs", "expired", "--expires", "0s")
	sh.must(`{"value":"hidden","headers":[{"key":"expires-at","value":"2020-01-01T00:00:00Z"}]}`+"\n"+
		`{"value":"now"}`, "produce", "jobs", "--json")
	sh.must("", "produce", "jobs", "soon", "--delay", "30ms", "--expires", "1h")
	sh.must("", "config", "set", "--group", "workers", "share.auto.offset.reset=earliest")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, group := range []kgo.Opt{kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ShareGroup("workers")} {
		client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumeTopics("jobs"), group,
			kgo.FetchMaxWait(20*time.Millisecond))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for ctx.Err() == nil && !slices.Contains(got, "soon") {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if client.Close(); strings.Join(got, " ") != "before now soon" {
			t.Fatalf("the client got %q", got)
		}
	}
	if out := strings.Join(strings.Fields(sh.must("", "topic", "describe", "jobs")), " "); !strings.Contains(out,
		"DELAYED NEXT DUE") || !strings.HasSuffix(out, " 2 "+due) {
		t.Fatalf("the pending records are missing from: %s", out)
	}
	sh.must("", "produce", "jobs", "last", "--delay", "1h")
	if out := sh.must("", "consume", "jobs", "--from-beginning", "--until", "end"); out != "before\nnow\nsoon\n" {
		t.Fatalf("consume printed %q", out)
	}
}
