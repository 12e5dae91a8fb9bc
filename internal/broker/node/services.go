package node

import "github.com/gregorhq/gregor/internal/broker/route"

// serviceCalls returns the table of the calls that this node answers for the services of all nodes.
func (n *Node) serviceCalls() route.Calls {
	calls := route.Calls(n.Controller.Calls())
	n.Archive.Register(calls)
	n.Links.Register(calls)
	n.Erasures.Register(calls)
	n.keyChecks.Register(calls)
	n.Trash.Register(calls)
	n.Agreement.Register(calls)
	n.handleHandovers(calls)
	n.handleLogEnds(calls)
	n.handleLoadReports(calls)
	n.handleTrashCoordinators(calls)
	if n.o.Register != nil {
		n.o.Register(calls)
	}
	return calls
}

// Nodes sends calls to the nodes of the cluster.
func (n *Node) Nodes() route.Nodes { return n.API.Nodes }

// Abandon frees the tasks of a simulated process that has died.
func (n *Node) Abandon() {
	n.Links.Abandon()
	n.Erasures.Abandon()
	n.keyChecks.Abandon()
	n.Trash.Abandon()
}
