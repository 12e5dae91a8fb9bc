package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/connector/file"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// childArgument makes the test binary run connectors.
const childArgument = "run-connectors"

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == childArgument {
		fmt.Fprintln(os.Stderr, worker.ServeChild(testConnectors, 0))
		return
	}
	os.Exit(m.Run())
}

// testConnectors returns the file connectors and Counter, a source that writes 0, 1, 2, … and shows its process id as
// its progress. With the option "harm", it misbehaves after its first record.
func testConnectors(version string, _ int64) []*connect.Plugin {
	return append(file.Plugins(version), &connect.Plugin{Class: "Counter", Options: []connect.Option{{Name: "harm"}},
		Source: func(_ context.Context, c connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
			s := &counter{config: c}
			s.next, _ = positions(map[string]any{"p": 1})["next"].(int64)
			return s, nil
		},
		Check: func(_ context.Context, c connect.Config) (map[string]string, error) {
			if c["harm"] == "check" {
				harm("panic")
			}
			return nil, nil
		}})
}

type counter struct {
	config connect.Config
	next   int64
	polls  int
}

func (c *counter) Poll(context.Context) ([]connect.SourceRecord, error) {
	time.Sleep(10 * time.Millisecond)
	if c.polls++; c.polls == 2 && c.config["harm"] != "" {
		harm(c.config["harm"])
	}
	c.next++
	return []connect.SourceRecord{{Record: connect.Record{Topic: c.config["name"], Value: c.next - 1}, Provisional: c.config["harm"] != "",
		Source: map[string]any{"p": 1}, Position: map[string]any{"next": c.next}}}, nil
}

func (c *counter) Progress() string { return strconv.Itoa(os.Getpid()) }
func (c *counter) Close() error     { return nil }

func harm(how string) {
	go func() {
		var kept [][]byte
		for how == "allocate" {
			kept = append(kept, slices.Repeat([]byte{1}, 1<<20))
		}
		if how == "unlock" {
			new(sync.Mutex).Unlock() // a fatal error, which nothing can recover
		}
		panic(fmt.Sprint("on purpose", len(kept)))
	}()
	time.Sleep(time.Hour)
}

// processOf waits until a Counter's task runs in a process other than the given one.
func processOf(t *testing.T, d *Daemon, name string, not int) (pid int) {
	t.Helper()
	waitUntil(t, name+" runs in a new process", func() bool {
		var status struct{ Progress string }
		_, body, _ := strings.Cut(send(t, http.DefaultClient, d.HTTPURL()+connectPath, "", "GET /connectors/"+name+"/tasks/0/status", ""), " ")
		_ = json.Unmarshal([]byte(body), &status)
		pid, _ = strconv.Atoi(status.Progress)
		return pid != 0 && pid != not
	})
	return pid
}

func TestConnectorsCannotHarmTheNode(t *testing.T) {
	t.Parallel()
	d := startHTTP(t, withConnectors(Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", worker.MemorySetting: "134217728"}}, ""))
	web := http.DefaultClient
	create := func(name, harm, want string) {
		t.Helper()
		until(t, web, d, "", "PUT /connectors/"+name+"/config", `{"connector.class":"Counter","harm":"`+harm+`"}`, want)
	}
	until(t, web, d, "", "GET /connector-plugins", "", "Counter")
	if m := d.connectors.worker.Metrics(); m.Processes != 0 {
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
		until(t, web, d, "", "GET /connectors/"+c[0]+"/status", "", c[1])
		until(t, web, d, "", "GET /connectors/"+c[0]+"/tasks/0/status", "", `"state":"FAILED"`)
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
	until(t, web, d, "", "GET /connectors/panic/status", "", "connectors_child_test.go") // the trace

	// A known culprit crashes alone.
	crashes := d.connectors.metrics().Crashes
	until(t, web, d, "", "POST /connectors/panic/tasks/0/restart", "", "204")
	waitUntil(t, "the culprit crashes again", func() bool { return d.connectors.metrics().Crashes > crashes })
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
	until(t, web, d, "", "GET /connectors/good/offsets", "", `"next"`)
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
