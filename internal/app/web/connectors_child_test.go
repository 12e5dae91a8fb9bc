package web_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// processOf waits until a Counter's task runs in a process other than the given one.
func processOf(t *testing.T, d *daemon.Daemon, name string, not int) (pid int) {
	t.Helper()
	waitUntil(t, name+" runs in a new process", func() bool {
		var status struct{ Progress string }
		_, body, _ := strings.Cut(apptest.Send(t, http.DefaultClient, d.Web.URL()+"/connect", "", "GET /connectors/"+name+"/tasks/0/status", ""), " ")
		_ = json.Unmarshal([]byte(body), &status)
		pid, _ = strconv.Atoi(status.Progress)
		return pid != 0 && pid != not
	})
	return pid
}

func TestConnectorsCannotHarmTheNode(t *testing.T) {
	t.Parallel()
	d := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", worker.MemorySetting: "134217728"}}, "")
	web := http.DefaultClient
	create := func(name, harm, want string) {
		t.Helper()
		apptest.UntilConnect(t, web, d, "", "PUT /connectors/"+name+"/config", `{"connector.class":"Counter","harm":"`+harm+`"}`, want)
	}
	apptest.UntilConnect(t, web, d, "", "GET /connector-plugins", "", "Counter")
	if m := d.Web.Worker().Metrics(); m.Processes != 0 {
		t.Fatalf("a node without connectors has %d children", m.Processes)
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("good", "other"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	write := func() error { return client.ProduceSync(t.Context(), &kgo.Record{Topic: "bystander"}).FirstErr() }
	if err := write(); err != nil {
		t.Fatal(err)
	}
	producing, stop := context.WithCancel(t.Context())
	var producer sync.WaitGroup
	defer producer.Wait()
	defer stop()
	producer.Go(func() {
		for ; producing.Err() == nil; time.Sleep(5 * time.Millisecond) {
			if err := write(); err != nil {
				t.Errorf("the producer got an error: %v", err)
			}
		}
	})

	create("good", "", "201")
	create("other", "", "201")
	pid := processOf(t, d, "good", 0)
	if other := processOf(t, d, "other", 0); pid == os.Getpid() || other != pid {
		t.Fatalf("the node is process %d, and its connectors run in %d and %d", os.Getpid(), pid, other)
	}
	for _, c := range [][2]string{{"panic", "panic: on purpose"}, {"unlock", "unlock of unlocked mutex"}, {"allocate", "more than 128 MiB"}} {
		create(c[0], c[0], "201")
		apptest.UntilConnect(t, web, d, "", "GET /connectors/"+c[0]+"/status", "", c[1])
		apptest.UntilConnect(t, web, d, "", "GET /connectors/"+c[0]+"/tasks/0/status", "", `"state":"FAILED"`)
		before := pid
		waitUntil(t, "the other connectors share a process again", func() bool {
			pid = processOf(t, d, "good", before)
			return processOf(t, d, "other", before) == pid
		})
		// The crashed task had a transaction open, which would hold up its topic's consumers.
		if listed, err := kadm.NewClient(client).ListTransactions(t.Context(), nil, []string{"Ongoing"}); err != nil || listed["gregor-connect-"+c[0]+"-0"].TxnID != "" {
			t.Errorf("open transactions after %s: %v, %v", c[0], listed, err)
		}
	}
	apptest.UntilConnect(t, web, d, "", "GET /connectors/panic/status", "", "apptest/connectors.go") // the trace

	// A known culprit crashes alone.
	crashes := d.Web.Worker().Metrics().Crashes
	apptest.UntilConnect(t, web, d, "", "POST /connectors/panic/tasks/0/restart", "", "204")
	waitUntil(t, "the culprit crashes again", func() bool { return d.Web.Worker().Metrics().Crashes > crashes })
	if now := processOf(t, d, "good", 0); now != pid {
		t.Errorf("a known culprit has moved another connector from process %d to %d", pid, now)
	}

	create("check", "check", "on purpose")
	pid = processOf(t, d, "good", pid)

	// Killing a process fails no task, but separates the connectors.
	processOf(t, d, "other", 0)
	waitUntil(t, "both connectors run", func() bool { return processOf(t, d, "other", 0) == pid })
	for range 2 {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		killed := pid
		if pid = processOf(t, d, "good", killed); processOf(t, d, "other", killed) == pid {
			t.Errorf("the suspects share process %d", pid)
		}
	}

	// Each counter has written every number once, and goes on.
	apptest.UntilConnect(t, web, d, "", "GET /connectors/good/offsets", "", `"next"`)
	next, began := map[string]int{}, time.Now()
	current := map[string]bool{}
	waitUntil(t, "new records arrive", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if string(r.Value) != strconv.Itoa(next[r.Topic]) {
				t.Fatalf("record %d of %s is %s", next[r.Topic], r.Topic, r.Value)
			}
			next[r.Topic]++
			current[r.Topic] = r.Timestamp.After(began)
		})
		return current["good"] && current["other"]
	})
}

func waitUntil(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting until", what)
		}
	}
}
