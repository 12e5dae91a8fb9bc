package cli

import (
	"archive/zip"
	"encoding/base64"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func (sh *shell) createIndexed(topic string) {
	sh.t.Helper()
	sh.must("", "topic", "create", topic, "-p", "1", "-c", "key.index.enable=true", "-c", "retention.ms=-1")
}

func TestEraseFindsBinaryAndEncodedKeys(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.set(command.RegistryVariable, startRegistry(t, sh.start()))
	file := filepath.Join(t.TempDir(), "key.avsc")
	apptest.WriteFile(t, file, `"int"`)
	sh.must("", "topic", "create", "t", "-p", "1")
	sh.must("", "produce", "t", "7:old", "8:file", "--key-delimiter", ":", "--key-schema", file)
	sh.must(`"long"`, "schema", "register", "t-key", "-", "--type", "avro")
	sh.must("", "produce", "t", "7:new", "9:kept", "--key-delimiter", ":", "--key-schema", "t-key")
	sh.must(`{"key_base64":"AP8=","value":"binary"} {"key":"","value":"empty"} {"value":"keyless"}`, "produce", "t", "--json")
	erase := func(flags ...string) string {
		return sh.run("yes\n", append([]string{"topic", "erase", "t"}, flags...)...).text()
	}
	const erased = "erased the key from topic t, partition 0"
	contains(t, erase("-k", "7"), "the key was not found")
	contains(t, erase("-k", "7", "--key-schema", "t-key"), erased, "in another version", "sinks, other topics", "a tombstone holds")
	contains(t, erase("-k", "9", "--key-schema", "t-key:1"), "the key was not found")
	contains(t, erase("-k", "8", "--key-schema", file), erased)
	contains(t, erase("--key-base64", "AP8="), erased)
	contains(t, erase("-k", ""), erased)
	if got := sh.must("", "consume", "t", "-e", "-f", "%o=%v "); got != "3=kept 6=keyless 7= 8= 9= 10= 11= " {
		t.Errorf("the topic has %q", got)
	}
}

func TestEraseNamesTheNodeThatItWaitsFor(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	cluster := gregortest.StartCluster(t, 3)
	sh.set("GREGOR_BOOTSTRAP", cluster.Brokers[0].Addr())
	sh.must("", "topic", "create", "t", "-p", "1", "-r", "3")
	sh.must("", "produce", "t", "-k", "ann", "private")
	cluster.Brokers[2].Stop()
	until := func(done func(result string) bool, args ...string) {
		t.Helper()
		sh.within(time.Minute, func(r result) bool { return done(r.text()) }, args...)
	}
	until(func(got string) bool {
		return strings.Contains(got, "continues by itself") && strings.Contains(got, "is down") && strings.Contains(got, "= 1\n")
	}, "topic", "erase", "t", "-k", "ann", "--yes", "--timeout", "1s")
	until(func(got string) bool {
		return strings.Contains(got, "not done after") && strings.Contains(got, " pending")
	}, "status")
	cluster.Brokers[2].Restart()
	until(func(got string) bool { return strings.Contains(got, "healthy") && !strings.Contains(got, "erasure") }, "status")
}

func TestToolsCopeWithErasedLogsAndHideTheSecret(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	dir := t.TempDir()
	d := apptest.StartHTTP(t, host.Config{Dir: dir, Static: config.Static{"listeners": "127.0.0.1:0", "key.index.memory.bytes": "16384"}})
	sh.set("GREGOR_BOOTSTRAP", d.Addresses()[0].String())
	sh.createIndexed("t")
	sh.must("", "produce", "t", "-k", "hunter2", strings.Repeat("private", 50), "-z", "zstd")
	history := strings.Repeat("kept\n", 2500)
	sh.must(history, "produce", "t", "-k", "bob", "--expect", "none")
	var state wire.Erased
	if err := json.Unmarshal([]byte(sh.must("", "topic", "erase", "t", "-k", "hunter2", "-y", "-o", "json")), &state); err != nil || !state.Done {
		t.Fatal(state, err)
	}
	if got := sh.must("", "consume", "t", "--key", "bob"); got != history {
		t.Errorf("the history has %d bytes, want %d", len(got), len(history))
	}
	bundle := filepath.Join(t.TempDir(), "support.zip")
	sh.support(bundle, d.Web.URL(), dir)
	archive, err := zip.OpenReader(bundle)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	var all strings.Builder
	for _, f := range archive.File {
		r, _ := f.Open()
		_, _ = io.Copy(&all, r)
	}
	contains(t, all.String(), "without problems", "erased.number", "gregor_conditional_appends_total 1", "gregor_erasures_pending 0")
	secret := base64.StdEncoding.EncodeToString(d.Node.Image().Ledger().Secret)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		if files, _ := filepath.Glob(filepath.Join(dir, "logs", "t-0", "*.keys")); len(files) > 0 {
			break
		} else if time.Now().After(deadline) {
			t.Fatal(os.ReadDir(filepath.Join(dir, "logs", "t-0")))
		}
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	dump := sh.must("", "dump", dir, "--records") + sh.must("", "dump", dir, "-o", "json")
	contains(t, dump, "first=0 last=0 records=0", "•••")
	if strings.Contains(dump+all.String(), secret) || strings.Contains(dump, "privateprivate") || strings.Contains(all.String(), "hunter2") {
		t.Error("the dump or the bundle has the secret, or erased data")
	}
}

func TestRedriveRemovesConditions(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.createIndexed("jobs")
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs")
	sh.must("", "produce", "jobs", "-k", "ann", "job", "-H", "h=1", "--expect", "none")
	sh.must("", "group", "reset", "workers", "--topic", "jobs", "--to", "earliest", "--create", "--share")
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	worker.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
	worker.Close()
	sh.eventually("workers", "consume", "dlq.jobs", "-e", "-f", `%h\n`)
	sh.must("", "group", "redrive", "workers")
	contains(t, sh.must("", "consume", "jobs", "--key", "ann", "--last", "-f", `%o %v %h\n`), "1 job h=1\n")
}

func TestRedriveKeepsTheCopyOfAnErasedKey(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start()
	sh.createIndexed("jobs")
	sh.must("", "config", "set", "--group", "workers", "errors.deadletterqueue.topic.name=dlq.jobs",
		"errors.deadletterqueue.copy.record.enable=true", "share.auto.offset.reset=earliest")
	sh.must("", "produce", "jobs", "-k", "ann", "secret")
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"),
		kgo.FetchMaxWait(20*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	worker.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
	worker.Close()
	sh.eventually("secret", "consume", "dlq.jobs", "-e")
	program := admin.New(clientNamed(t, b.Addr(), "program"), time.Minute) // unlike the command, it leaves dead letters
	if state, err := program.Erase(t.Context(), "jobs", []byte("ann"), func(wire.Erased) {}); !state.Done {
		t.Fatal(state, err)
	}
	sh.exits(1, "group redrive workers", "--accept erased", "kept 1 dead letter")
	sh.says("group redrive workers --skip all", "returned 0 records", "skipped 1 dead letter")
}
