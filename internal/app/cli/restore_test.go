package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/test/harness"
)

// startWithBucket starts a node with connectors, in memory unless it has a data directory.
func startWithBucket(t *testing.T, bucket, dir, files string, settings ...string) tieredNode {
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "bucket.url": "file://" + bucket,
		"remote.log.manager.task.interval.ms": "50", "log.retention.check.interval.ms": "50",
		"offsets.topic.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}}
	if dir != "" {
		c.FS, c.Dir = vfs.OS(false), dir
	}
	if bucket == "" {
		delete(c.Static, "bucket.url")
	}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		c.Static[key] = value
	}
	return tieredNode{&apptest.Browser{T: t, Daemon: apptest.StartConnectors(t, c, files), Client: new(http.Client)}, bucket}
}

func startBackedUp(t *testing.T, settings ...string) tieredNode {
	t.Parallel()
	n := startWithBucket(t, t.TempDir(), "", "", settings...)
	n.command("topic create jobs -p 1", 0)
	n.command("backup start --interval 10m --retention 7d", 0, "retention 7 days")
	return n
}

func (n tieredNode) output(line string) string {
	n.T.Helper()
	r := run("", append(strings.Fields(line), "-b", n.Daemon.Addresses()[0].String())...)
	return r.stdout + r.stderr
}

func (n tieredNode) produce(topic string, records int) {
	n.T.Helper()
	newShell(n.T).must(strings.Repeat("job\n", records), "produce", topic, "-b", n.Daemon.Addresses()[0].String())
}

func (n tieredNode) restoreTopic(flags string, status int, parts ...string) {
	n.T.Helper()
	n.command("restore --topic jobs --from file://"+n.bucket+" "+flags, status, parts...)
}

// restoreCluster returns the new data directory.
func (n tieredNode) restoreCluster(parts ...string) string {
	n.T.Helper()
	dir := filepath.Join(n.T.TempDir(), "data")
	n.command(fmt.Sprintf("restore --from file://%s --cluster %s --data-dir %s", n.bucket, n.Daemon.Node.ClusterID(), dir), 0, parts...)
	return dir
}

// register adds a schema with one field to jobs-value, and returns its id.
func (n tieredNode) register(field string, id int) int {
	n.T.Helper()
	schema := fmt.Sprintf(`{"type":"record","name":"Job","fields":[{"name":%q,"type":"int","default":0}]}`, field)
	answer := apptest.Schemas(n.T, n.Client, n.Daemon, "", "POST /subjects/jobs-value/versions", fmt.Sprintf(`{"schema":%q,"id":%d}`, schema, id))
	match := regexp.MustCompile(`"id":(\d+)`).FindStringSubmatch(answer)
	if match == nil {
		n.T.Fatal(answer)
	}
	id, _ = strconv.Atoi(match[1])
	return id
}

func TestRestoredQueueKeepsItsWaitingJobs(t *testing.T) {
	n := startBackedUp(t)
	n.produce("jobs", 100)
	n.command("group reset workers --topic jobs --to earliest --create --share", 0)
	worker := n.Kafka(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(20*time.Millisecond))
	for seen := int64(0); seen <= 20; {
		worker.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) {
			if seen = max(seen, r.Offset); r.Offset < 10 || r.Offset == 20 {
				r.Ack(kgo.AckAccept)
			} else {
				r.Ack(kgo.AckRelease)
			}
		})
	}
	worker.Close()
	n.command("backup now", 0)
	n.restoreTopic("--as copy", 0, "group workers in copy-0: 10 in the backup, none here", "gregor group reset workers --topic copy:0 --to 10")
	n.command("topic delete jobs", 0)
	n.restoreTopic("", 0, "with the offsets of 1 group", "10 with 1 later record done in the backup, 10 here; records would be read again")
	n.command("group describe workers", 0, "jobs 0 10 100 90")
}

func TestRestoreStopsForAGroupWithMembers(t *testing.T) {
	n := startBackedUp(t)
	n.produce("jobs", 10)
	n.command("topic create other", 0)
	n.command("group reset g --topic jobs --to 4 --create", 0)
	n.command("backup now", 0)
	n.command("topic delete jobs", 0)
	member := n.Kafka(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("other"))
	n.produce("other", 1)
	member.PollFetches(t.Context())
	n.restoreTopic("", 1, "group g in jobs-0: 4 in the backup, none here; records would be skipped", "stop the group's members")
	n.command("topic describe jobs", 1)
	n.restoreTopic("--ignore-differences", 0, "offsets of group g are not restored", "gregor group reset g --topic jobs:0 --to 4")
}

func TestRestoreIntoAnotherClusterComparesWhatBelongsToTheTopic(t *testing.T) {
	secure := []string{"authorizer.class.name=" + apptest.StandardAuthorizer, "super.users=User:ANONYMOUS"}
	n := startBackedUp(t, append(secure, "log.retention.hours=-1", "transaction.max.timeout.ms=3600000")...)
	n.produce("jobs", 3)
	n.register("cents", 0)
	n.command("group reset workers --topic jobs --to 1 --create --share", 0)
	n.command("config set --group workers share.isolation.level=read_committed", 0)
	n.command("user allow shop --right write=jobs --right write=unrelated", 0)
	n.command("quota set user=shop client-id=* --produce 1000", 0)
	n.command("backup now", 0)
	n.command("topic delete jobs", 0)
	if text := n.output("restore --topic jobs --from file://" + n.bucket); strings.Count(text, "\n") != 1 {
		t.Errorf("want no differences in the same cluster, got %s", text)
	}

	other := startWithBucket(t, "", "", "", secure...)
	other.bucket = n.bucket
	other.register("euros", 0)
	other.restoreTopic("", 1,
		"retention.ms of jobs: -1 in the backup, 604800000 here; records would be deleted add --set retention.ms=-1",
		"schemas, id 1: GUID", "share.isolation.level of group workers: read_committed in the backup",
		"transaction.max.timeout.ms: 3600000 in the backup", "ACL User:shop write=topic:jobs: allow in the backup, none here",
		"gregor quota set user=shop 'client-id=*' --produce 1000", "--ignore-differences")
	text := other.output("restore --topic jobs --ignore-differences --set retention.ms=-1 --from file://" + n.bucket)
	if !strings.Contains(text, "restored topic") || strings.Contains(text, "retention.ms") || strings.Contains(text, "unrelated") {
		t.Error(text)
	}
}

func TestRestoreComparesTheSchemasThatRecordsCarry(t *testing.T) {
	n := startBackedUp(t)
	id := n.register("price", 0)
	n.command("topic create orders", 0)
	n.command("topic create plain", 0)
	n.produce("plain", 1)
	if err := n.Kafka().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte{0, 0, 0, 0, byte(id), 14}}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n.command("backup now", 0)
	other := startWithBucket(t, "", "", "")
	other.register("discount", 0)
	other.command("restore --topic orders --from file://"+n.bucket, 1, "schemas, id 1: GUID", "records would be misread")
	other.command("restore --topic plain --from file://"+n.bucket, 0)
}

func TestAnInterruptedRestoreIsReportedAndNeverRestored(t *testing.T) {
	n := startBackedUp(t)
	n.produce("jobs", 7)
	n.command("backup now", 0)
	n.command("topic delete jobs", 0)
	n.command("topic create jobs -p 1 -c restore.in.progress=true", 0) // as a restore leaves it when it is killed
	n.command("backup now", 0)
	n.command("status", 0, "The restore of jobs has not ended", "gregor topic delete jobs")
	n.restoreTopic("", 1, "its restore has not ended")
	n.command("topic delete jobs", 0)
	n.restoreTopic("", 0)
	n.command("topic describe jobs", 0, "records 7 ")
}

// The first hole has room for the marker of only one of the two open transactions.
func TestAcceptedLossCommitsNoAbortedRecord(t *testing.T) {
	sh := newShell(t)
	n := startBackedUp(t)
	producers := []*kgo.Client{n.Kafka(kgo.TransactionalID("a")), n.Kafka(kgo.TransactionalID("b"))}
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	begin := func(producer *kgo.Client, value string) {
		check(producer.BeginTransaction())
		check(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Value: []byte(value)}).FirstErr())
	}
	end := func(producer *kgo.Client, how kgo.TransactionEndTry, offsets int) {
		check(producer.EndTransaction(t.Context(), how))
		sh.untilOutput(fmt.Sprint("0 0 0 0 0 ", offsets, " "), "topic", "describe", "jobs", "-b", n.Daemon.Addresses()[0].String())
		n.command("backup now", 0)
	}
	packs := func() []string {
		names, err := filepath.Glob(n.bucket + "/*/backup/packs/*")
		check(err)
		return names
	}
	begin(producers[0], "open")
	begin(producers[1], "aborted")
	n.command("backup now", 0)
	before := packs()
	end(producers[1], kgo.TryAbort, 3)
	lost := packs()[len(before):]
	begin(producers[1], "next")
	end(producers[1], kgo.TryCommit, 5)
	begin(producers[1], "good")
	end(producers[1], kgo.TryCommit, 7)
	n.command("backup stop", 0)
	for _, name := range lost {
		check(os.Remove(name))
	}

	n.restoreTopic("--as copy --accept-loss", 0, "that is open at offset 2 of jobs-0")
	dir := filepath.Join(t.TempDir(), "data")
	n.command("restore --accept-loss --from file://"+n.bucket+" --data-dir "+dir, 0, "that is open at offset 2 of jobs-0")
	for topic, node := range map[string]tieredNode{"copy": n, "jobs": startWithBucket(t, "", dir, "")} {
		if got := node.output("consume -e --isolation committed " + topic); got != "good\n" {
			t.Errorf("%s has %q", topic, got)
		}
	}
}

func TestAcceptedLossOfAKeysLastRecordIsReported(t *testing.T) {
	n := startBackedUp(t)
	n.command("topic create accounts -p 1 -c key.index.enable=true", 0)
	var packs [3][]string
	for i, key := range []string{"ann", "ann", "bob"} {
		n.command(fmt.Sprint("produce accounts -k ", key, " v", i), 0)
		n.command("backup now", 0)
		packs[i], _ = filepath.Glob(n.bucket + "/*/backup/packs/*")
	}
	n.command("backup stop", 0)
	if err := os.Remove(packs[1][len(packs[0])]); err != nil {
		t.Fatal(err)
	}
	n.command("restore --topic accounts --as copy --accept-loss --from file://"+n.bucket, 0, "accounts-0 from offset 1 to 1")
	dir := filepath.Join(t.TempDir(), "data")
	n.command("restore --accept-loss --from file://"+n.bucket+" --data-dir "+dir, 0)
	for topic, node := range map[string]tieredNode{"copy": n, "accounts": startWithBucket(t, "", dir, "")} {
		node.command("consume --key ann "+topic, 0, "v0", "may have had more records")
	}
}

func TestRestoreStopsIfRetentionWouldDeleteEverything(t *testing.T) {
	n := startBackedUp(t)
	n.produce("jobs", 3)
	n.command("backup now", 0)
	harness.Retry(t, func() error { // a millisecond has to pass
		if text := n.output("restore --topic jobs --as copy --set retention.ms=1 --from file://" + n.bucket); !strings.Contains(text, "deleted") {
			n.command("topic delete copy", 0)
			return fmt.Errorf("got %s", text)
		}
		return nil
	})
}

func TestRestoreNamesAnEarlierTopicAndAcceptsItsTime(t *testing.T) {
	n := startBackedUp(t)
	for range 2 {
		n.produce("jobs", 500)
		n.command("backup now", 0)
	}
	n.command("topic delete jobs", 0)
	for i := range 40 { // more versions of the metadata than are read one by one
		n.command(fmt.Sprint("config set --broker-defaults log.cleaner.backoff.ms=", 9000+i), 0)
		n.command("backup now", 0)
	}
	n.command("topic create jobs -p 1", 0)
	n.produce("jobs", 1)
	n.command("backup now", 0)
	n.restoreTopic("", 1, "already exists", "also has an earlier topic jobs")

	text := n.output("restore --topic jobs --as newer --from file://" + n.bucket)
	at := regexp.MustCompile(`add --time (\S+)`).FindStringSubmatch(text)
	if at == nil {
		t.Fatal(text)
	}
	n.restoreTopic("--as earlier --time "+at[1], 0, "as of "+at[1])
	n.command("topic describe earlier", 0, "records 1000")
	n.command("topic describe newer", 0, "records 1 ")

	n.restoreTopic("--as x --time=", 2, "--time is empty")
	n.restoreTopic("--as x --time 2300-01-01", 2, "is in the future")
	n.restoreTopic("--as x --time @-1d", 1, "goes back only to")
}

func TestEachRestoreHasSchemaIDsOfItsOwn(t *testing.T) {
	n := startBackedUp(t)
	const imported = 3_000_005
	apptest.Schemas(t, n.Client, n.Daemon, "", "PUT /mode", `{"mode":"IMPORT"}`)
	n.register("imported", imported)
	apptest.Schemas(t, n.Client, n.Daemon, "", "PUT /mode", `{"mode":"READWRITE"}`)
	n.command("backup now", 0)
	n.command("backup stop", 0)
	ids := []int{n.register("lost", 0)}
	for _, field := range []string{"first", "second"} {
		ids = append(ids, startWithBucket(t, n.bucket, n.restoreCluster(), "").register(field, 0))
	}
	if got := fmt.Sprint(ids); got != "[3000006 4000001 5000001]" {
		t.Errorf("the ids are %s", got)
	}
}

func TestResumeStopsAtSettingsThatWouldDeleteRecords(t *testing.T) {
	n := startBackedUp(t, "log.retention.ms=-1")
	old := &kgo.Record{Topic: "jobs", Value: []byte("old"), Timestamp: time.Now().AddDate(0, 0, -30)}
	if err := n.Kafka().ProduceSync(t.Context(), old).FirstErr(); err != nil {
		t.Fatal(err)
	}
	n.command("backup now", 0)
	restored := startWithBucket(t, n.bucket, n.restoreCluster("--set log.retention.ms=-1"), "")
	const remedy = "config set --broker-defaults log.retention.ms=-1"
	restored.command("backup resume", 1, "log.retention.ms: -1 in the backup, 604800000 here; records would be deleted", remedy)
	restored.command("backup status -o json", 0, `"held":`)
	restored.command(remedy, 0)
	restored.command("backup resume", 0, "running yes")
	restored.command("backup now", 0)
	restored.command("consume jobs -e", 0, "old")
}

func TestResumeStartsTheBackupOrFails(t *testing.T) {
	n := startBackedUp(t)
	n.command("backup now", 0)
	bare := startWithBucket(t, "", n.restoreCluster(), "")
	bare.command("backup resume", 1, "not resumed", "it has no bucket", "--no-backup")
	bare.command("backup resume --no-backup", 0, "running no")

	away := filepath.Join(t.TempDir(), "mount")
	apptest.WriteFile(t, away, "not a directory")
	restored := startWithBucket(t, away, n.restoreCluster(), "")
	restored.command("backup resume --timeout 1s", 1)
	restored.command("backup status -o json", 0, `"held":`)
	if err := os.Remove(away); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(away, 0o700); err != nil {
		t.Fatal(err)
	}
	restored.command("backup resume", 0, "running yes")
}

func TestConnectorsOfARestoredClusterCanBeStoppedBeforeTheyWrite(t *testing.T) {
	t.Parallel()
	connect := func(n tieredNode, request, body, want string) {
		t.Helper()
		apptest.UntilConnect(t, n.Client, n.Daemon, "", request, body, want)
	}
	files := t.TempDir()
	n := startWithBucket(t, t.TempDir(), "", files)
	n.command("topic create jobs -p 1", 0)
	for _, name := range []string{"kept", "stopped"} {
		body, _ := json.Marshal(map[string]string{"connector.class": "FileStreamSink", "file": filepath.Join(files, name), "topics": "jobs",
			"key.converter": "StringConverter", "value.converter": "StringConverter"})
		connect(n, "PUT /connectors/"+name+"/config", string(body), "201")
		connect(n, "GET /connectors/"+name+"/status", "", `"id":0,"state":"RUNNING"`)
		if err := os.Remove(filepath.Join(files, name)); err != nil { // a task creates its file when it starts
			t.Fatal(err)
		}
	}
	n.BackUp()

	restored := startWithBucket(t, n.bucket, n.restoreCluster(), files)
	restored.produce("jobs", 1)
	connect(restored, "GET /connectors/kept/status", "", `"id":0,"state":"PAUSED"`)
	connect(restored, "PUT /connectors/stopped/stop", "", "20")
	connect(restored, "GET /connectors/stopped/status", "", "STOPPED")
	if names, _ := filepath.Glob(files + "/*"); names != nil {
		t.Errorf("before the resume, tasks have opened %s", names)
	}
	restored.command("backup resume", 0)
	connect(restored, "GET /connectors/kept/status", "", `"id":0,"state":"RUNNING"`)
	if names, _ := filepath.Glob(files + "/*"); len(names) != 1 {
		t.Errorf("after the resume, tasks have opened %s", names)
	}
}

func TestRestoreOfAnEmptyTopicIsAuditedWithItsSource(t *testing.T) {
	n := startBackedUp(t, "audit.log.max.bytes=10000000")
	n.command("backup now", 0)
	n.restoreTopic("--as copy", 0)
	n.Until("GET /v1/audit?on=copy", "began to restore copy from the backup of jobs as of 20")
}
