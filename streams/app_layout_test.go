package streams

import (
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/streams/serde"
)

// Joined topics must have the same partition count. The count is chosen by the same rules as in Java's
// CopartitionedTopicsEnforcer.
func TestRepartitionTopicsOfJoinsAreCopartitioned(t *testing.T) {
	type stream = *Stream[string, string]
	from := func(b *Builder, topic string) stream {
		return StreamFrom(b, NewTopic(topic, serde.String, serde.String))
	}
	rekeyed := func(s stream) stream { return SelectKey(s, func(_, v string) string { return v }) }
	join := func(l, r stream, name string) {
		JoinStreams(l, r, Within(0), func(_, l, _ string) string { return l }, WithName(name))
	}
	for _, c := range []struct {
		name  string
		build func(b *Builder, two, four stream)
		want  string // number of partitions of each repartition topic, or an error
	}{
		{"both sides repartitioned", func(b *Builder, two, four stream) {
			join(rekeyed(two), rekeyed(four), "j")
		}, "j-left=4 j-right=4"},
		{"one side configured", func(b *Builder, two, four stream) {
			join(two.Repartition(WithName("l"), WithPartitions(3)), rekeyed(four), "j")
		}, "j-right=3 l=3"},
		{"both sides configured", func(b *Builder, two, four stream) {
			join(two.Repartition(WithName("l"), WithPartitions(3)), four.Repartition(WithName("r"), WithPartitions(5)), "j")
		}, "cannot join topics app-l-repartition and app-r-repartition: they have 3 and 5 partitions"},
		{"joined with a source topic", func(b *Builder, two, four stream) {
			join(two, rekeyed(four), "j")
		}, "j-right=2"},
		{"configured and joined with a source topic", func(b *Builder, two, four stream) {
			join(two, four.Repartition(WithName("r"), WithPartitions(3)), "j")
		}, "cannot join topics two and app-r-repartition: they have 2 and 3 partitions"},
		{"joined with a repartition topic that is joined with a source topic", func(b *Builder, two, four stream) {
			shared := four.Repartition(WithName("r"))
			join(shared, rekeyed(four), "j")
			join(shared, two, "k")
		}, "j-right=2 r=2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b := NewBuilder()
			c.build(b, from(b, "two"), from(b, "four"))
			topology, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			layout, err := planTopics(topology, Config{ApplicationID: "app"}, topicsWithPartitions(map[string]int32{"two": 2, "four": 4}))
			if err != nil {
				if !strings.Contains(err.Error(), c.want) {
					t.Errorf("got error %q, want %q", err, c.want)
				}
				return
			}
			want := map[string]int32{"two": 2, "four": 4}
			for field := range strings.FieldsSeq(c.want) {
				name, n, _ := strings.Cut(field, "=")
				want["app-"+name+"-repartition"] = int32(n[0] - '0')
			}
			if !maps.Equal(layout.partitions, want) {
				t.Errorf("got partitions %v, want %v", layout.partitions, want)
			}
		})
	}
}

// topicsWithPartitions returns cluster metadata for the given map from topic name to partition count.
func topicsWithPartitions(topics map[string]int32) kadm.TopicDetails {
	details := kadm.TopicDetails{}
	for topic, n := range topics {
		partitions := kadm.PartitionDetails{}
		for p := range n {
			partitions[p] = kadm.PartitionDetail{Topic: topic, Partition: p}
		}
		details[topic] = kadm.TopicDetail{Topic: topic, Partitions: partitions}
	}
	return details
}

func TestCommitResponseNamesTopicOrItsID(t *testing.T) {
	older := &topicLayout{ids: map[string][16]byte{"a": {}, "b": {}, "c": {}}} // these brokers have no topic IDs
	newer := &topicLayout{ids: map[string][16]byte{"a": {1}, "b": {2}, "c": {3}}}
	for range 20 { // map iteration order is random
		if got := older.nameOf(kmsg.OffsetCommitResponseTopic{Topic: "b"}); got != "b" {
			t.Fatalf("got %q without IDs", got)
		}
		if got := newer.nameOf(kmsg.OffsetCommitResponseTopic{TopicID: [16]byte{2}}); got != "b" {
			t.Fatalf("got %q with IDs", got)
		}
	}
}
