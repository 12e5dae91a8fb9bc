package diagnose

import (
	"slices"
	"strconv"
	"strings"
)

func (s *Snapshot) noController() *Problem {
	if s.Controller >= 0 {
		return nil
	}
	p := s.problem("no_controller", Critical, Subject{"cluster", ""}, "The cluster has ", "no controller", "")
	p.Cause = "Most voters of the metadata quorum are down or cannot reach each other. " +
		"Topics cannot change, and no partition can get a new leader."
	p.remedy(Remedy{Text: "Start the nodes that are down. If they have moved, give their new addresses with --join.",
		Label: "See the nodes", Link: "/nodes"})
	answering := s.nodesWhere(func(n *Node) bool { return n.Up() && slices.Contains(s.Voters, n.ID) })
	if hasMajority := 2*len(answering) > len(s.Voters); !hasMajority {
		p.remedy(Remedy{Text: "If most voters are lost for good, stop all nodes, and recover the cluster from the data directory of a survivor.",
			Command: Command("cluster", "recover", "--data-dir", "DIR")})
	}
	return p
}

// lostQuorum reports a controller that stays in office because most voters answer it, although too few store its changes.
func (s *Snapshot) lostQuorum() *Problem {
	lagging := s.nodesWhere(func(n *Node) bool { return n.VoteLags })
	if len(s.Voters) == 0 || 2*len(lagging) < len(s.Voters) {
		return nil
	}
	p := s.problem("quorum_lost", Critical, Subject{"cluster", ""}, "The metadata quorum has ", "lost its majority", "")
	p.Cause = "Nodes " + Names(idsOf(lagging)) + " are down, or behind with the metadata. " +
		"Topics cannot change, and no partition can get a new leader."
	p.remedy(Remedy{Text: "Start the voters that are down, and keep the controller running.", Command: Command("cluster", "describe")})
	return p
}

func (s *Snapshot) laggingVoter(n *Node) *Problem {
	if !n.VoteLags || !n.Up() {
		return nil
	}
	p := s.nodeProblem("voter_behind", Warning, n, "is", "behind with the metadata log", "")
	p.Cause = "Until it has caught up, it does not count towards the majority of the metadata quorum."
	p.remedy(Remedy{Command: Command("cluster", "describe"),
		Text: "Wait before you stop another voter. If this lasts, see the controller's log, and check the node's disk and network."})
	return p
}

// commandsWithoutController lists the commands in remedies that work while the cluster has no controller.
var commandsWithoutController = []string{"cluster recover", "doctor", "partition list", "partition repair", "start", "status", "topic describe",
	"topic trim", "group describe", "consume", "dump", "connector restart", "txn abort"}

// withUsableRemedies returns a problem without the remedies that need a controller, if the cluster has none.
func (s *Snapshot) withUsableRemedies(p Problem) Problem {
	if s.Controller >= 0 {
		return p
	}
	all := len(p.Remedies)
	p.Remedies = slices.DeleteFunc(p.Remedies, func(r Remedy) bool {
		works := func(command string) bool { return strings.HasPrefix(r.Command, "gregor "+command) }
		return strings.HasSuffix(r.Link, "/config") ||
			strings.Contains(r.Command, "gregor ") && !slices.ContainsFunc(commandsWithoutController, works)
	})
	if all > 0 && len(p.Remedies) == 0 {
		p.remedy(Remedy{Text: "First give the cluster a controller again."})
	}
	return p
}

// joiningVoters reports the time between a node's start and its first vote.
func (s *Snapshot) joiningVoters() *Problem {
	var names []string
	for _, n := range s.Nodes {
		if n.AwaitsVote && n.Up() {
			names = append(names, strconv.Itoa(int(n.ID)))
		}
	}
	if len(names) == 0 {
		return nil
	}
	p := s.problem("voters_joining", Warning, Subject{"cluster", ""},
		Verb(len(names), "Node ", "Nodes ")+Names(names)+Verb(len(names), " does ", " do "), "not vote yet", "")
	p.Cause = "The metadata quorum is still growing, so it cannot afford to lose a voter. That is normal for a moment after a node joins."
	p.remedy(Remedy{Text: "Wait before you stop a node. If this lasts, check the controller's disk and the network.",
		Command: Command("cluster", "describe")})
	return p
}

// explainAbsence adds the cause and the remedy to the problem of a node that cannot simply be started again. It reports
// whether n is such a node.
func (s *Snapshot) explainAbsence(n *Node, p *Problem) bool {
	if n.LeftOut && !n.Outdated {
		p.Cause = "The cluster replaced its certificate authority while it was down, so the other nodes reject it. " + p.Cause
		p.remedy(Remedy{Text: "Create an invitation, and start the node with --join INVITATION added to its usual flags. It keeps its data.",
			Command: Command("cluster", "invite")})
		return true
	}
	controller := s.Node(s.Controller)
	if controller == nil || !n.Displaced && !n.Outdated {
		return false
	}
	replace := Remedy{Text: "If it has lost its disk, start it with an empty data directory, and add these flags to its usual ones. " +
		`In a secure cluster, --join takes an invitation from "gregor cluster invite".`,
		Command: Command("start", "--node-id", p.Subject.Name, "--join", controller.Address)}
	if n.Displaced {
		p.Cause = "A node of another cluster has answered at its address. It may have lost its disk, " +
			"and created a second cluster because it was started without --join. " + p.Cause
		replace.Text = "Stop that node if it is running. " + replace.Text
		p.remedy(replace)
		p.remedy(Remedy{Text: "If it still has its data, start it at a free address. With TLS, check its certificate."})
		return true
	}
	p.Cause = "The cluster was recovered while it was down. " + p.Cause
	p.remedy(replace)
	p.remedy(Remedy{Text: "If it still has its data directory, discard its old metadata instead, and start it.",
		Command: Command("cluster", "recover", "--rejoin", "--data-dir", "DIR")})
	return true
}
