package console

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// A request collects what it could not find out in call.notChecked. A result that embeds Coverage gets that list.

// covered is a result that can say what it leaves out.
type covered interface{ leaveOut(diagnose.NotChecked) }

func (c *Coverage) leaveOut(missing diagnose.NotChecked) { c.NotChecked = missing }

// dependsOn notes which of the given parts a snapshot lacks.
func (c *call) dependsOn(v *monitor.View, parts ...diagnose.Part) {
	c.notChecked.Merge(v.NotChecked.Of(parts...))
}

// dependsOnAllNodes notes a part as missing if a node is down.
func (c *call) dependsOnAllNodes(v *monitor.View, part diagnose.Part) {
	var down, silent []int32
	for _, n := range v.Nodes {
		if n.Silent() {
			silent = append(silent, n.ID)
		} else if !n.Up() && !v.IsRemoved(&n) {
			down = append(down, n.ID)
		}
	}
	isWitness := func(n diagnose.Node) bool { return n.Health.Agreement.HearsFenced(down...) }
	if slices.ContainsFunc(v.Nodes, isWitness) {
		c.notChecked.Add(part, diagnose.NodesAreOutOfService(down))
	} else if len(down) > 0 {
		c.notChecked.Add(part, diagnose.NodesAreDown(down))
	}
	if len(silent) > 0 {
		c.notChecked.Add(part, diagnose.NodesDoNotAnswer(silent))
	}
}

// dependsOnController notes a part as missing unless the active controller has answered.
func (c *call) dependsOnController(v *monitor.View, part diagnose.Part) {
	if !v.ControllerReported() {
		c.notChecked.Add(part, "the active controller has not reported them")
	}
}

// notFound returns e, unless the request lacks answers in which the missing thing might be.
func (c *call) notFound(e *admin.NotFoundError) error {
	if len(c.notChecked) == 0 {
		return e
	}
	text := fmt.Sprintf("cannot tell whether %s %q exists; not checked: %v", e.Kind, diagnose.Clip(e.Name, 300), c.notChecked[0])
	return &Error{Status: http.StatusServiceUnavailable, Code: "unavailable", Message: text,
		Hint: "see whether nodes are down, and try again"}
}

// withoutDescribe returns what a user lacks who may not describe the cluster, given what the whole snapshot lacks.
func withoutDescribe(all diagnose.NotChecked) (missing diagnose.NotChecked) {
	denied := []diagnose.Part{diagnose.PartHealth, diagnose.PartConnectors, diagnose.PartStats}
	for _, part := range denied {
		missing.Add(part, diagnose.NeedsDescribe)
	}
	for _, u := range all {
		if !slices.Contains(denied, u.Part) {
			missing.Add(u.Part, u.Why)
		}
	}
	return missing
}
