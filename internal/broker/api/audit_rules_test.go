package api

import (
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// TestEveryAPIThatChangesSomethingIsAudited fails for a new API until it is marked in the table or excused here.
// TestEveryChangeIsAudited in package daemon checks the entries.
func TestEveryAPIThatChangesSomethingIsAudited(t *testing.T) {
	excused := regexp.MustCompile(`^(` +
		`(Describe|List).*|.*Describe|Fetch|OffsetFetch|OffsetForLeaderEpoch|FindCoordinator|ApiVersions|Sasl.*|` + // they only read
		`Produce|AddPartitionsToTxn|AddOffsetsToTxn|EndTxn|ShareFetch|ShareAcknowledge|` + // records
		`JoinGroup|SyncGroup|.*Heartbeat|StreamsGroupTopologyDescriptionUpdate|.*Telemetry.*|` + // a client's own state
		`Metadata|InitProducerId` + // their handlers record a new topic and an aborted transaction
		`)$`)
	for _, r := range table {
		if r.callers == nodes || r.nodesFrom == allVersions {
			continue
		}
		audited := r.controller && r.cluster != auth.Describe || r.changes || r.changesIf != nil
		if name := wire.Name(r.key.Int16()); audited == excused.MatchString(name) {
			t.Errorf("%s: audited is %v", name, audited)
		}
	}
}

func TestRoutineRequestsAreNoChanges(t *testing.T) {
	client := &session{api: &API{}, principal: auth.Anonymous}
	from := func(id string, body kmsg.Request) *request {
		return &request{session: client, header: wire.Header{ClientID: []byte(id)}, body: body}
	}
	leave := &kmsg.LeaveGroupRequest{Version: 5, Members: []kmsg.LeaveGroupRequestMember{{MemberID: "app-1234"}}}
	for name, got := range map[string][2]bool{
		"commit":                  {commitsAsNoMember(from("", &kmsg.OffsetCommitRequest{Generation: 1})), commitsAsNoMember(from("", &kmsg.OffsetCommitRequest{Generation: -1}))},
		"commit in a transaction": {commitsAsNoMember(from("", &kmsg.TxnOffsetCommitRequest{Generation: 1})), commitsAsNoMember(from("", &kmsg.TxnOffsetCommitRequest{Generation: -1}))},
		"leave":                   {removesOthers(from("app", leave)), removesOthers(from("tool", leave))},
		"markers":                 {notFromNode(from(wire.NodeClientID, nil)), notFromNode(from("tool", nil))},
	} {
		if got != [2]bool{false, true} {
			t.Errorf("%s: a change for the routine and the operator's request: %v", name, got)
		}
	}
}
