package simulation

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// opinionBug returns the answer that a process takes for another node's opinion. The real answer is nil if there is none.
type opinionBug func(p *process, from peer.Address, answer map[string]any) map[string]any

// forgeOpinion applies a bug to the answer, if the request asks for an opinion.
func (p *process) forgeOpinion(
	bug opinionBug, to peer.Address, request kmsg.Request, answered func(kmsg.Response, error),
) func(kmsg.Response, error) {
	if r, ok := request.(*wire.ServiceRequest); !ok || r.Call != wire.ReportOpinion {
		return answered
	}
	return func(response kmsg.Response, err error) {
		var answer map[string]any
		if r, ok := response.(*wire.ServiceResponse); ok && err == nil {
			_ = json.Unmarshal(r.Body, &answer) // an error message is no answer
		}
		if answer = bug(p, to, answer); answer != nil {
			body, _ := json.Marshal(answer)
			response, err = &wire.ServiceResponse{Body: body}, nil
		}
		answered(response, err)
	}
}

// trustOwnClock makes a node hear its own time from all others, if its clock is wrong in the given direction.
func trustOwnClock(direction int) opinionBug {
	return func(p *process, _ peer.Address, answer map[string]any) map[string]any {
		if answer != nil && int(p.clockSkew/(wrongBy/2))*direction > 0 {
			answer["TimeMs"], answer["AgreedMs"] = p.Now().UnixMilli(), 0
		}
		return answer
	}
}

func trustOwnSettings(p *process, _ peer.Address, answer map[string]any) map[string]any {
	if answer != nil {
		answer["Settings"].(map[string]any)["log.retention.ms"] = p.host.config["log.retention.ms"]
	}
	return answer
}

// hearTheDead makes up an answer for a node that has given none.
func hearTheDead(p *process, from peer.Address, answer map[string]any) map[string]any {
	for _, h := range p.sim.hosts {
		if answer == nil && h.address() == from {
			return map[string]any{"Node": h.number, "Settings": map[string]string{"log.retention.ms": h.config["log.retention.ms"]}}
		}
	}
	return answer
}
