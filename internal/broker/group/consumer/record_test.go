package consumer

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// The records were written by Kafka 4.4.0. The test replays them and encodes them again.
func TestConsumerRecordsMatchKafka(t *testing.T) {
	for _, test := range []struct{ name, key, value string }{
		{"epoch", "0003 0001 67", "0000 00000002 01 00 08 406fbe6a9d249849"},
		{"epoch of an empty group", "0003 0001 67", "0000 00000005 00"},
		{"member", "0005 0001 67 0001 41", "0000 00 00 0670726f6265 0b2f3132372e302e302e31 02 0374 32 01 000493e0 00 01 00 01 00"},
		{"static member with a rack and an assignor", "0005 0001 67 0001 41",
			"0000 0269 0272 0670726f6265 0b2f3132372e302e302e31 02 0261 01 000003e8 0672616e6765 01 00 01 00"},
		{"member with a regular expression", "0005 0001 67 0001 41",
			"0000 00 00 0670726f6265 0b2f3132372e302e302e31 01 07615b302d395d 000493e0 00 01 00 01 00"},
		{"classic member", "0005 0001 67 0001 41",
			"0000 00 00 0670726f6265 0b2f3132372e302e302e31 02 0261 01 0000ea60 00 01 00 26 01 0000afc8 02 0672616e6765" +
				"18 000300000001000161ffffffff00000000ffffffffffff 00 00"},
		{"unknown tags", "0005 0001 67 0001 41",
			"0000 00 00 0670726f6265 0b2f3132372e302e302e31 02 0374 32 01 000493e0 00 03 00 01 00 05 02 abcd 07 00"},
		{"target epoch", "0006 0001 67", "0000 00000002 01 00 08 000001a2a3caacc7"},
		{"target", "0007 0001 67 0001 41", "0000 02 8ac292eaae3546a3af76346e9c5321f2 05 00000000 00000001 00000002 00000003 00 00"},
		{"empty target", "0007 0001 67 0001 41", "0000 01 00"},
		{"assignment", "0008 0001 67 0001 41", "0000 00000002 00000002 01" +
			"02 8ac292eaae3546a3af76346e9c5321f2 03 00000000 00000001 01 00 09 03 00000002 00000002" +
			"02 8ac292eaae3546a3af76346e9c5321f2 03 00000002 00000003 01 00 09 03 00000002 00000002 00"},
		{"regular expression", "0010 0001 67 0006 615b302d395d", "0000 03 036131 036132 0000000000000024 000001a2a3cba5c2 00"},
	} {
		key, value := decodeHex(t, test.key), decodeHex(t, test.value)
		m := NewMachine(member.NewTable(member.Owner{}), Config{}, nil)
		m.Replay(member.Record{Key: key, Value: value})
		g := m.Group("g").(*consumerGroup)
		var got member.Record
		switch member.KeyKind(key) {
		case keyConsumerGroup:
			got = g.epochRecord(g.epoch, g.metadataHash)
		case keyTarget:
			got = g.targetRecord(g.assignmentEpoch, g.assignedAt)
		case keyConsumerMember:
			got = g.memberRecord(g.members["A"])
		case keyMemberTarget:
			got = g.memberTargetRecord("A", g.members["A"].target)
		case keyMemberAssignment:
			got = g.assignmentRecord("A", g.members["A"].memberAssignment)
		case keyRegex:
			r := g.regexes["a[0-9]"]
			got = g.regexRecord("a[0-9]", r.topics, r.version, r.at)
		}
		if string(got.Key) != string(key) || string(got.Value) != string(value) {
			t.Errorf("%s: got\n%x %x, want\n%x %x", test.name, got.Key, got.Value, key, value)
		}
	}
}

func decodeHex(t *testing.T, text string) []byte {
	t.Helper()
	p, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Older versions of Kafka did not store the epoch of each partition.
func TestReadPartitionsWithoutEpochs(t *testing.T) {
	topics := decodeHex(t, "02 8ac292eaae3546a3af76346e9c5321f2 03 00000000 00000001 00")
	owned := readOwned(&kbin.Reader{Src: topics}, 7)
	if len(owned) != 2 || owned[0].epoch != 7 || owned[1].Number != 1 {
		t.Errorf("got %v", owned)
	}
}
