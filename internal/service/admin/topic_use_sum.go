package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// TopicUse asks all nodes who uses some topics, or all topics if none is named. It leaves out those that do not exist.
// While a node is missing, no topic counts as unused.
func (c *NodeClient) TopicUse(ctx context.Context, topics ...string) (Uses, error) {
	return c.topicUse(ctx, wire.TopicUseQuery{Topics: topics})
}

// TopicTimes is like TopicUse for all topics, but does not ask for the clients.
func (c *NodeClient) TopicTimes(ctx context.Context) (Uses, error) {
	return c.topicUse(ctx, wire.TopicUseQuery{NoClients: true})
}

func (c *NodeClient) topicUse(ctx context.Context, q wire.TopicUseQuery) (Uses, error) {
	listing, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	cluster, err := c.brokers(listing)
	if err != nil {
		return Uses{}, err
	}
	if err := ctx.Err(); err != nil { // the list came from the cache, and its nodes are not to blame
		return Uses{}, err
	}
	answers := make([]useAnswer, len(cluster.Brokers))
	var all sync.WaitGroup
	for i, node := range cluster.Brokers {
		all.Go(func() {
			report, err := queryNode(ctx, c, node, topicUseCommand, q)
			if err != nil {
				report.Error = err.Error()
			}
			answers[i] = useAnswer{TopicUseReport: report, node: node.ID, at: time.Now()}
		})
	}
	all.Wait()
	for _, node := range cluster.OnOtherListeners {
		reason := fmt.Sprintf("node %d does not have the listener that you are connected to", node)
		answers = append(answers, useAnswer{node: node, TopicUseReport: wire.TopicUseReport{Error: reason}})
	}
	return sumUses(answers), nil
}

// useAnswer is a node's report, with the time at which it arrived.
type useAnswer struct {
	wire.TopicUseReport
	node int32
	at   time.Time
}

// time returns the time of an age, or zero for a negative one.
func (a *useAnswer) time(ageMs int64) time.Time {
	if ageMs < 0 {
		return time.Time{}
	}
	return a.at.Add(-time.Duration(ageMs) * time.Millisecond)
}

func sumUses(answers []useAnswer) Uses {
	uses := Uses{Topics: map[string]TopicUse{}}
	topics, clients := map[string][]wire.TopicUse{}, map[ClientUse]*traffic{}
	for _, a := range answers {
		if a.Error != "" {
			uses.Missing = append(uses.Missing, UncountedNode{a.node, a.Error})
			continue
		}
		uses.ClientsDenied, uses.Forgotten = uses.ClientsDenied || a.ClientsDenied, uses.Forgotten || a.Forgotten
		for _, t := range a.Topics {
			sum := uses.Topics[t.Topic]
			sum.LastWrite, sum.LastRead = laterTime(sum.LastWrite, a.time(t.WriteAgeMs)), laterTime(sum.LastRead, a.time(t.ReadAgeMs))
			if t.RestartAgeMs > 0 {
				sum.Restarted = laterTime(sum.Restarted, a.time(t.RestartAgeMs))
			}
			uses.Topics[t.Topic], topics[t.Topic] = sum, append(topics[t.Topic], t)
			for _, c := range t.Clients {
				key := ClientUse{Topic: t.Topic, User: c.User, ClientID: c.ClientID, Folded: c.Folded, Access: Access(c.Access), Group: c.Group}
				if clients[key] == nil {
					clients[key] = new(traffic)
				}
				clients[key].add(c, a.time(c.LastAgeMs))
			}
		}
	}
	for name, views := range topics { // any order
		if sum := uses.Topics[name]; len(views) == len(answers) {
			sum.Unused = unusedFor(views)
			uses.Topics[name] = sum
		}
	}
	if uses.ClientsDenied {
		return uses
	}
	for _, c := range slices.SortedFunc(maps.Keys(clients), compareUses) {
		t := clients[c]
		c.Last = t.last
		c.Records, c.Bytes = t.rates()
		uses.Clients = append(uses.Clients, c)
	}
	return uses
}

// unusedFor returns for how long no node has seen a use of a topic, given what each node says.
func unusedFor(views []wire.TopicUse) time.Duration {
	var older, joined []int64
	for _, v := range views {
		switch {
		case v.ID != views[0].ID: // it is being created again
			return 0
		case v.Joined:
			joined = append(joined, v.QuietMs)
		default:
			older = append(older, v.QuietMs)
		}
	}
	if len(older) == 0 {
		return time.Duration(slices.Max(joined)) * time.Millisecond
	}
	return time.Duration(slices.Min(older)) * time.Millisecond
}

func compareUses(a, b ClientUse) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Access, b.Access), cmp.Compare(a.User, b.User),
		cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Group, b.Group))
}

func laterTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
