package diagnose

import (
	"maps"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// oldClients returns one problem for each client id that nodes refuse for its age.
func (s *Snapshot) oldClients() (problems []*Problem) {
	byID := map[string][]wire.OldClient{}
	for i := range s.Nodes {
		for _, c := range s.Nodes[i].Health.OldClients {
			byID[c.ID] = append(byID[c.ID], c)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		problems = append(problems, s.oldClient(id, byID[id]))
	}
	return problems
}

func (s *Snapshot) oldClient(id string, refusals []wire.OldClient) *Problem {
	var hosts, sent []string
	for _, r := range refusals {
		hosts = append(hosts, r.Host)
		sent = append(sent, r.Sent)
	}
	slices.Sort(hosts)
	slices.Sort(sent)
	client := "Client " + strconv.Quote(id) + " at " + Names(slices.Compact(hosts))
	p := s.problem("client_too_old/"+id, Warning, Subject{"cluster", ""}, client+" is ", "too old", "")
	p.Kind = "client_too_old"
	p.Cause = "It has sent " + Names(slices.Compact(sent)) + ", which Gregor rejects. The client may retry without reporting an error."
	p.remedy(Remedy{Text: "If the client's settings name a Kafka version, such as sarama's Version or kafka-python's " +
		"api_version, set it to 2.1 or later. Otherwise, upgrade the client's library."})
	return p
}
