package api

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// addCounts answers wire.CountTag for the partitions of a ListOffsets response that have no error. The client may
// describe those, and this node leads them.
func (a *API) addCounts(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	type question struct {
		partition *replica.Partition
		pair      *[2]int64 // the range, and then the answer
	}
	type answer struct {
		tags  *kmsg.Tags
		pairs [][2]int64
	}
	var questions []question
	var answers []answer
	for i, t := range req.Topics {
		for j := range t.Partitions {
			part := &resp.Topics[i].Partitions[j]
			if part.ErrorCode != 0 || t.Partitions[j].UnknownTags.Len() == 0 {
				continue
			}
			if p, _ := a.partition(t.Topic, part.Partition); p != nil {
				pairs := wire.Counts(&t.Partitions[j].UnknownTags, wire.MaxCounts-len(questions))
				for k := range pairs {
					questions = append(questions, question{p, &pairs[k]})
				}
				answers = append(answers, answer{&part.UnknownTags, pairs})
			}
		}
	}
	if len(questions) == 0 {
		return
	}
	// Short ranges come first, so that a large log that has not been counted yet does not use up their budget.
	slices.SortStableFunc(questions, func(a, b question) int { return cmp.Compare(a.pair[1]-a.pair[0], b.pair[1]-b.pair[0]) })
	budget := storage.NewCountBudget()
	for _, q := range questions {
		counted := q.partition.Count(q.pair[0], q.pair[1], budget)
		if *q.pair = [2]int64{counted.Records, wire.CountExact}; counted.Timed {
			q.pair[1] = wire.CountTimed
		} else if counted.Partial {
			q.pair[1] = wire.CountPartial
		}
	}
	for _, one := range answers {
		wire.SetCounts(one.tags, one.pairs)
	}
}

// ConnectorStates finds the states of the cluster's connectors, and calls done with their JSON, or with nil if they are
// unknown. It must not block. Their errors can quote records, so it hides them unless withErrors is set.
type ConnectorStates func(withErrors bool, done func(json.RawMessage))

// replyWithConnectors sends a DescribeLogDirs response, and answers wire.ConnectorsTag in it.
func (a *API) replyWithConnectors(r *request, req *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
	states := a.Connectors.Load()
	if states == nil || !wire.Tag(&req.UnknownTags, wire.ConnectorsTag, new(bool)) {
		r.reply(resp)
		return
	}
	(*states)(r.sees(auth.Alter, auth.Cluster, auth.ClusterName), func(text json.RawMessage) {
		if text != nil {
			resp.UnknownTags.Set(wire.ConnectorsTag, text)
		}
		r.reply(resp)
	})
}
