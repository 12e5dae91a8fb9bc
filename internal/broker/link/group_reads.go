package link

// The source may be far away and have thousands of groups, and only a group's offsets tell whether it reads a linked topic.
// So a request names many groups (KIP-699, KIP-709), and several requests are on their way at once.
//
// Kafka 2.8 takes one group in a request. A link learns a broker's version only from its answer, so each request also names
// its first group in the old field. After an answer in the old form, the link asks for the other groups singly, many at a time.

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	batchSize     = 200 // groups or topics in one request
	batchesAtOnce = 32
	singlesAtOnce = 32 // for each batch
)

// eachBatch calls do for some of the names at a time. The calls overlap.
func eachBatch(t *task, names []string, do func(*task, []string) error) error {
	return each(t, slices.Collect(slices.Chunk(names, batchSize)), batchesAtOnce, do)
}

// groupRead is the reading of one group's positions.
type groupRead struct {
	name        string
	share       bool
	coordinator kafka.NodeID

	offsets offsets
	code    kafka.ErrorCode // of the coordinator
	err     error           // why the coordinator is unknown, or has not answered
}

// groupReader reads groups on either cluster.
type groupReader struct {
	send   sender
	stable bool // a pending transaction is an error of its partitions
}

// askFunc sends one request about some groups, and notes the results in them.
type askFunc func(*task, []*groupRead)

func (ask askFunc) all(t *task, batches [][]*groupRead, width int) {
	_ = each(t, batches, width, func(t *task, batch []*groupRead) error {
		ask(t, batch)
		return nil
	})
}

func (ask askFunc) singly(t *task, groups []*groupRead) {
	ask.all(t, slices.Collect(slices.Chunk(groups, 1)), singlesAtOnce)
}

var errOmitted = kafka.Errorf(kafka.UnknownServerError, "the broker's answer leaves the group out")

// unanswered returns the groups of a request by name. Each has an error until the caller finds it in the response.
func unanswered(batch []*groupRead, err error) map[string]*groupRead {
	if err == nil {
		err = errOmitted
	}
	byName := make(map[string]*groupRead, len(batch))
	for _, g := range batch {
		g.err = err
		byName[g.name] = g
	}
	return byName
}

// locate finds the coordinators of groups.
func (r groupReader) locate(t *task, groups []*groupRead) {
	askFunc(r.askCoordinators).all(t, slices.Collect(slices.Chunk(groups, batchSize)), batchesAtOnce)
}

func (r groupReader) askCoordinators(t *task, batch []*groupRead) {
	const batched = 4
	request := &kmsg.FindCoordinatorRequest{Version: batched, CoordinatorKey: batch[0].name}
	for _, g := range batch {
		request.CoordinatorKeys = append(request.CoordinatorKeys, g.name)
	}
	response, err := call[*kmsg.FindCoordinatorResponse](t, r.send, kafka.NoNode, request)
	asked := unanswered(batch, err)
	if err != nil {
		return
	}
	if response.Version < batched {
		batch[0].coordinator, batch[0].err = kafka.NodeID(response.NodeID), refusal(response.ErrorCode, "Describe")
		askFunc(r.askCoordinators).singly(t, batch[1:])
		return
	}
	for _, found := range response.Coordinators {
		if g := asked[found.Key]; g != nil {
			g.coordinator, g.err = kafka.NodeID(found.NodeID), refusal(found.ErrorCode, "Describe")
		}
	}
}

// read reads the positions of the groups that have no error yet.
func (r groupReader) read(t *task, groups []*groupRead) {
	var batches [][]*groupRead
	for _, share := range []bool{false, true} {
		byNode := map[kafka.NodeID][]*groupRead{}
		for _, g := range groups {
			if g.err == nil && g.share == share {
				byNode[g.coordinator] = append(byNode[g.coordinator], g)
			}
		}
		for _, node := range slices.Sorted(maps.Keys(byNode)) {
			batches = slices.AppendSeq(batches, slices.Chunk(byNode[node], batchSize))
		}
	}
	askFunc(r.askPositions).all(t, batches, batchesAtOnce)
}

// askPositions reads groups of one kind from their common coordinator.
func (r groupReader) askPositions(t *task, batch []*groupRead) {
	if batch[0].share {
		r.askStartOffsets(t, batch)
	} else {
		r.askCommits(t, batch)
	}
}

func (r groupReader) askCommits(t *task, batch []*groupRead) {
	const batched = 8
	request := &kmsg.OffsetFetchRequest{Version: batched, Group: batch[0].name, RequireStable: r.stable}
	for _, g := range batch {
		request.Groups = append(request.Groups, kmsg.OffsetFetchRequestGroup{Group: g.name, MemberEpoch: -1})
	}
	response, err := call[*kmsg.OffsetFetchResponse](t, r.send, batch[0].coordinator, request)
	asked := unanswered(batch, err)
	if err != nil {
		return
	}
	if response.Version < batched {
		batch[0].answer(soleCommitsOf(response), response.ErrorCode)
		askFunc(r.askCommits).singly(t, batch[1:])
		return
	}
	for _, found := range response.Groups {
		if g := asked[found.Group]; g != nil {
			g.answer(commitsOf(found), found.ErrorCode)
		}
	}
}

func (r groupReader) askStartOffsets(t *task, batch []*groupRead) {
	request := &kmsg.DescribeShareGroupOffsetsRequest{Version: 1}
	for _, g := range batch {
		request.Groups = append(request.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.name})
	}
	response, err := call[*kmsg.DescribeShareGroupOffsetsResponse](t, r.send, batch[0].coordinator, request)
	asked := unanswered(batch, err)
	if err != nil {
		return
	}
	for _, found := range response.Groups {
		if g := asked[found.GroupID]; g != nil {
			g.answer(startOffsetsOf(found, response.Version), found.ErrorCode)
		}
	}
}

func (g *groupRead) answer(all offsets, code int16) {
	g.offsets, g.code, g.err = all, kafka.ErrorCode(code), nil
}
