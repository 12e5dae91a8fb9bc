package simulation

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// TrashBug makes the run one with Features.Trash. Its fields may be nil.
type TrashBug struct {
	// Start runs before the nodes start.
	Start func(*simulation)
	// Answer changes the body of an answer to another node's call.
	Answer func(s *simulation, call wire.ServiceCall, body []byte) []byte
}

func inTrash(name string) bool { return strings.Contains(name, "-trash") }

var trashMutants = []Mutant{
	{
		Name: "links-unsynced", Doc: "the directories of the trash are not synced", First: 5, Seeds: 50, Nodes: 1,
		Trash: &TrashBug{}, Disk: &DiskBug{SkipSyncOfDir: inTrash}, Fault: (*injector).powerCut,
	},
	{
		Name: "erasure-spares-trash", Doc: "a node keeps the files of an entry that an erasure has discarded", First: 20, Seeds: 50, Nodes: 1,
		Trash: &TrashBug{}, Disk: &DiskBug{KeepRenamed: inTrash},
	},
	{
		Name: "sweep-ignores-trash", Doc: "the sweep deletes the objects of a deleted topic", First: 3, Seeds: 50, Nodes: 1,
		Bucket: true, Trash: &TrashBug{Start: sweepTrash},
	},
	{
		Name: "lagging-source", Doc: "a deleted topic is restored from a copy that lacks its last records", First: 1, Seeds: 50, Nodes: 7,
		Trash: &TrashBug{Answer: reportLaggingCopies},
	},
	{
		Name: "outcomes-lost", Doc: "transactions that were open in a deleted topic are aborted", First: 6, Seeds: 50, Nodes: 3,
		Trash: &TrashBug{}, NodeRequest: abortOutcomes,
	},
	{
		Name: "positions-not-awaited", Doc: "a restore ends without the positions of other nodes' groups", First: 1, Seeds: 50, Nodes: 3,
		Trash: &TrashBug{Answer: coverAll}, NodeRequest: skipPositions,
	},
}

// forgeAnswer applies a bug to the answer, if the request is a service's call.
func (b *TrashBug) forgeAnswer(s *simulation, request kmsg.Request, answered func(kmsg.Response, error)) func(kmsg.Response, error) {
	r, ok := request.(*wire.ServiceRequest)
	if !ok || b.Answer == nil {
		return answered
	}
	return func(response kmsg.Response, err error) {
		if a, ok := response.(*wire.ServiceResponse); ok && a.ErrorCode == 0 {
			a.Body = b.Answer(s, r.Call, a.Body)
		}
		answered(response, err)
	}
}

// sweepTrash keeps deleting the objects that only the trash needs.
func sweepTrash(s *simulation) {
	s.after(time.Second, func() {
		if s.latestImage() != nil {
			listed := s.listedObjects()
			for _, name := range s.trashedObjects() {
				if at := slices.Index(listed, name); !slices.Contains(listed[at+1:], name) {
					_ = s.store.Memory.Delete(name) // it cannot fail
				}
			}
		}
		sweepTrash(s)
	})
}

// reportLaggingCopies makes the copies of deleted topics end a little early, like those of replicas that were not in sync.
func reportLaggingCopies(s *simulation, call wire.ServiceCall, body []byte) []byte {
	var report map[string]json.RawMessage
	var copies map[string][]storage.TrashCopy
	if call != wire.ReportTrash || json.Unmarshal(body, &report) != nil || json.Unmarshal(report["Copies"], &copies) != nil {
		return body
	}
	for id, all := range copies { // any order
		e := s.latestImage().TrashEntry(id)
		for i := 0; e != nil && e.Cause == wire.TopicDeleted && i < len(all); i++ {
			all[i].Asked.To = max(all[i].Asked.From, all[i].Asked.To-2)
		}
	}
	report["Copies"], _ = json.Marshal(copies)
	body, _ = json.Marshal(report)
	return body
}

func abortOutcomes(request kmsg.Request) {
	if r, ok := request.(*wire.ServiceRequest); ok && r.Call == wire.NoteOutcomes {
		r.Body = bytes.Replace(r.Body, []byte(`"Committed":true`), []byte(`"Committed":false`), 1)
	}
}

func skipPositions(request kmsg.Request) {
	if r, ok := request.(*wire.ServiceRequest); ok && r.Call == wire.RestorePositions {
		r.Call = wire.CheckTransactions
	}
}

func coverAll(_ *simulation, call wire.ServiceCall, body []byte) []byte {
	if call != wire.CheckTransactions {
		return body
	}
	var answer wire.RestoredPositions
	_ = json.Unmarshal(body, &answer) // a node has encoded it
	answer.Covered[kafka.GroupMetadataTopic] = []int32{0, 1, 2}
	body, _ = json.Marshal(answer)
	return body
}
