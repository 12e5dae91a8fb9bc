package released

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	// tieredTopics have records that are only in the bucket.
	tieredTopics = []string{"history", "accounts", "misdated-tiered", "objects-in-snapshot", "objects-in-log"}
	// restoredFact leaves out the cluster's id, the members of groups, and the placement on disks.
	restoredFact = regexp.MustCompile(`^(topic [^_]|partition \S+ (offsets|all|committed)|config |group billing|group workers|user |acl|quota |key )`)
	// changedByRestore matches the node's own configs, and the end of the partition whose open transaction is aborted.
	changedByRestore = regexp.MustCompile(`^(config of resource 4 "0"|partition payments-0: offsets)`)
)

func bucketURL(dir string) string     { return "file://" + filepath.Join(dir, "bucket") }
func bucketKeyFile(dir string) string { return filepath.Join(dir, "bucket.key") }

func TestStoredBackupRestores(t *testing.T) { forFormatsFrom(t, 3, testBackupRestores) }

func testBackupRestores(t *testing.T, format int) {
	restored := restore(t, format, unpack(t, format))
	restored.checkRestored(readLines(t, surveyFile(format)))
	restored.checkLogins()
	restored.checkKeyVersions()
}

func TestStoredTieringAndBackupGoOn(t *testing.T) { forFormatsFrom(t, 3, testTieringAndBackupGoOn) }

func testTieringAndBackupGoOn(t *testing.T, format int) {
	dir := unpack(t, format)
	var facts []string
	extended := t.Run("extend", func(t *testing.T) {
		n := startToday(t, format, dir, promptRetention...)
		stored := n.read("history", 0, kgo.ReadUncommitted())
		n.extendHistory(dir)
		n.write("plain", 0, 3)
		n.command("backup", "now")
		all := n.read("history", 0, kgo.ReadUncommitted())
		if len(all) != len(stored)+historyStep || digest(all[:len(stored)]) != digest(stored) {
			t.Errorf("the tiered topic has %d records, want the %d stored ones and %d more", len(all), len(stored), historyStep)
		}
		n.checkBucketStatus()
		facts = n.restorableFacts()
	})
	if extended {
		restore(t, format, dir).checkRestored(facts)
	}
}

// restore deletes the data directories in dir, and starts a node from the backup in its bucket.
func restore(t *testing.T, format int, dir string) *node {
	data := filepath.Join(dir, "data")
	check(t, os.RemoveAll(data))
	check(t, os.RemoveAll(filepath.Join(dir, "second")))
	gregor(t, "restore", "--from", bucketURL(dir), "--bucket-key", bucketKeyFile(dir), "--data-dir", data)
	return startToday(t, format, dir)
}

func (n *node) restorableFacts() []string {
	s := &survey{node: n}
	s.topics()
	s.groups()
	s.newerGroups()
	s.access()
	s.keys()
	return s.lines
}

// checkRestored compares a restored node with facts about the node that made the backup.
func (n *node) checkRestored(facts []string) {
	for _, fact := range without(facts, n.restorableFacts()) {
		if restoredFact.MatchString(fact) && !changedByRestore.MatchString(fact) {
			n.Errorf("not restored: %s", fact)
		}
	}
}

// checkBucketStatus expects a running backup, and no problem apart from those that the machine's disk and the
// absent clients and sources cause.
func (n *node) checkBucketStatus() {
	type problem struct {
		Kind, Sentence, Cause string
		Subject               struct{ Kind string }
	}
	status := decode[struct {
		Backup  struct{ Running bool }
		Details []problem
	}](n, n.command("status", "-o", "json"))
	if !status.Backup.Running {
		n.Error("the backup is not running")
	}
	for _, p := range status.Details {
		absentPeer := p.Subject.Kind == "group" || p.Subject.Kind == "link" || p.Kind == "transaction_open"
		littleSpace := strings.HasPrefix(p.Kind, "disk") || p.Kind == "topic_grows_for_ever"
		if !absentPeer && !littleSpace {
			n.Errorf("gregor status reports %s: %s %s", p.Kind, p.Sentence, p.Cause)
		}
	}
	for _, line := range n.log.problems() {
		if strings.Contains(line, "bucket") || strings.Contains(line, "backup") {
			n.Errorf("the node logs %s", line)
		}
	}
}

func (s *survey) backup() {
	status := decode[map[string]any](s, s.command("backup", "status", "-o", "json"))
	for _, field := range []string{"running", "started_ms", "interval_ms", "retention_ms"} {
		s.add("backup: %s = %v", field, status[field])
	}
}

func makeBucket(t *testing.T, dir string) {
	check(t, os.Mkdir(filepath.Join(dir, "bucket"), 0o755))
	check(t, os.WriteFile(bucketKeyFile(dir), []byte(strings.Repeat("0123456789abcdef", 4)+"\n"), 0o600))
}

func (r release) fillBucket() {
	r.run("backup start --retention 262800h") // 30 years, the longest
	r.run("topic create history -p 1 -c remote.storage.enable=true -c retention.ms=-1 -c local.retention.bytes=0")
	client := r.connect(kgo.TransactionalID("historian"))
	check(r, client.BeginTransaction())
	check(r, client.ProduceSync(r.ctx(), &kgo.Record{Topic: "history", Value: []byte("aborted"), Timestamp: firstTime}).FirstErr())
	check(r, client.EndTransaction(r.ctx(), kgo.TryAbort))
	r.extendHistory(r.dir)
}

// fillPatches makes the backup's state and its metadata large enough to be stored as patches, and then changes both.
func (r release) fillPatches() {
	hasBases := func() bool {
		return len(r.files("bucket/*/backup/metadata/*-state-base")) > 0 && len(r.files("bucket/*/backup/metadata/*-metadata-base")) > 0
	}
	for i := 0; !hasBases(); i++ {
		if i == 20 {
			r.Fatal("the backup has no patches")
		}
		topic := fmt.Sprint("wide-", i)
		r.run("topic create -p 16 " + topic)
		for partition := range int32(16) {
			r.write(topic, partition, 1, zstd)
		}
		r.run("backup now")
	}
	r.run("config set --topic wide-0 max.message.bytes=400000")
	r.write("wide-0", 0, 1, zstd)
	r.run("backup now")
}

const historyStep = 50

// extendHistory adds historyStep records to the topic history, and waits until they are only in the bucket.
func (n *node) extendHistory(dir string) {
	n.write("history", 0, historyStep, zstd)
	n.awaitEmptyDisks(dir, "history")
}

// awaitEmptyDisks waits until the data directories in dir have no records of a topic.
func (n *node) awaitEmptyDisks(dir, topic string) {
	hasRecords := func(segment string) bool {
		info, err := os.Stat(segment)
		return err != nil || info.Size() > 0
	}
	n.eventually("the records of "+topic+" are only in the bucket", func() bool {
		segments := must(filepath.Glob(filepath.Join(dir, "*/logs", topic+"-[0-9]", "*.log")))(n)
		return len(segments) > 0 && !slices.ContainsFunc(segments, hasRecords)
	})
}
