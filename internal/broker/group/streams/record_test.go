package streams

import (
	"encoding/hex"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// Apache Kafka 4.4.0 wrote these values.
func TestStreamsRecordsMatchKafka(t *testing.T) {
	g, m := newStreamsGroup(new(Machine), "g"), newStreamsMember("a")
	m.clientID, m.clientHost, m.rebalanceTimeoutMs, m.topologyEpoch, m.processID =
		"probe", "/127.0.0.1", 300_000, 0, "p"
	epoch := streamsEpoch{2, 0x4cd4232667a7f2a7, -1, encodePairs([]pair{{Key: "num.standby.replicas", Value: "0"}}),
		nil}
	for want, r := range map[string]member.Record{ // any order
		"0000000000024cd4232667a7f2a701011902156e756d2e7374616e6462792e7265706c69636173023000": g.epochRecord(epoch),
		"000000000670726f62650b2f3132372e302e302e31000493e0000000000270ff0100":                 g.memberRecord(m),
		"000000000001000000000101010101010100": g.assignmentRecord("a",
			taskAssignment{epoch: 1}),
	} {
		if got := hex.EncodeToString(r.Value); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
