package mirror

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// TestFormats checks the encoded records byte for byte, because MirrorMaker's tools read these records.
func TestFormats(t *testing.T) {
	p := admin.TopicPartition{Topic: "orders", Partition: 3}
	for name, c := range map[string]struct {
		encode     func() (key, value []byte)
		key, value string
	}{
		"offset sync": {func() ([]byte, []byte) { return encodeSync(p, offsetSync{5, 7}) }, "00066f726465727300000003", "00000000000000050000000000000007"},
		"checkpoint": {func() ([]byte, []byte) { return encodeCheckpoint("g", p, checkpoint{offsetSync{5, 7}, "m"}) }, "00016700066f726465727300000003",
			"00000000000000000005000000000000000700016d"},
		"heartbeat": {func() ([]byte, []byte) { return encodeHeartbeat("a", "b", time.UnixMilli(258)) }, "000161000162", "00000000000000000102"},
	} {
		if key, value := c.encode(); fmt.Sprintf("%x", key) != c.key || fmt.Sprintf("%x", value) != c.value {
			t.Errorf("%s: got %x and %x, want %s and %s", name, key, value, c.key, c.value)
		}
	}
	key, value := encodeSync(p, offsetSync{5, 7})
	if q, s, err := decodeSync(key, value); q != p || s != (offsetSync{5, 7}) || err != nil {
		t.Errorf("got %v, %v, %v", q, s, err)
	}
	if _, _, err := decodeSync(key[:4], value); err == nil {
		t.Error("a truncated key was accepted")
	}
}

func TestTopicNames(t *testing.T) {
	config := connect.Config{sourceAliasOption: "a", targetAliasOption: "b", "replication.policy.separator": ".", "heartbeats.replication.enabled": "true"}
	n := newNaming(config)
	for topic, want := range map[string]struct {
		remote               string
		fromTarget, internal bool
	}{
		"orders":                       {remote: "a.orders"},
		"b.orders":                     {remote: "a.b.orders", fromTarget: true},
		"c.b.orders":                   {remote: "a.c.b.orders", fromTarget: true},
		"orders.b":                     {remote: "a.orders.b"},
		"c.heartbeats":                 {remote: "a.c.heartbeats"},
		"__consumer_offsets":           {remote: "a.__consumer_offsets", internal: true},
		"mm2-offset-syncs.b.internal":  {remote: "a.mm2-offset-syncs.b.internal", fromTarget: true, internal: true},
		"c.checkpoints.internal":       {remote: "a.c.checkpoints.internal", internal: true},
		"orders.internal":              {remote: "a.orders.internal"},
		"mm2-offset-syncs.b.internal2": {remote: "a.mm2-offset-syncs.b.internal2", fromTarget: true},
	} {
		if n.remote(topic) != want.remote || n.fromTarget(topic) != want.fromTarget || n.isInternal(topic) != want.internal {
			t.Errorf("%s: got %s, %v, %v", topic, n.remote(topic), n.fromTarget(topic), n.isInternal(topic))
		}
	}
	config[policyOption] = "IdentityReplicationPolicy"
	if n := newNaming(config); n.remote("b.orders") != "b.orders" || n.fromTarget("b.orders") || n.remote("heartbeats") != "a.heartbeats" || !n.fromTarget("b.heartbeats") {
		t.Error("the identity policy must keep all topic names except those of heartbeat topics")
	}
}

// TestTranslation compares translated offsets with each record's actual offset on the target cluster. The offsets on
// the target have gaps.
func TestTranslation(t *testing.T) {
	const records = 100_000
	r := &syncReader{partitions: map[admin.TopicPartition][]offsetSync{}}
	p := admin.TopicPartition{Topic: "t"}
	place := func(offset int64) int64 { return offset + offset/10 } // a transaction marker follows every 10 records
	for offset := int64(0); offset < records; offset += 100 {
		r.partitions[p] = addSync(r.partitions[p], offsetSync{offset, place(offset)})
	}
	if n := len(r.partitions[p]); n > maxSyncs {
		t.Errorf("got %d syncs, want at most %d", n, maxSyncs)
	}
	for offset := int64(0); offset < records; offset += 7 {
		at, ok := r.translate(p, offset)
		if !ok || at > place(offset) {
			t.Fatalf("a group at offset %d continues at %d, and skips the records from %d on", offset, at, place(offset))
		}
		if behind := records - offset; place(offset)-at > 120+behind/15 {
			t.Fatalf("a group that is %d records behind rereads %d records", behind, place(offset)-at)
		}
	}
	if _, ok := r.translate(admin.TopicPartition{Topic: "other"}, 5); ok {
		t.Error("there is an offset for a topic without syncs")
	}
	r.partitions[p] = addSync(r.partitions[p], offsetSync{0, place(records)}) // the source topic was recreated
	if at, ok := r.translate(p, 5); !ok || at != place(records)+1 {
		t.Errorf("got offset %d in the new topic", at)
	}
}
