package console

import (
	"slices"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// connectors returns the activity of each connector, summed over the tasks that the nodes report. The parameter expect names
// one that may be newer than the snapshot.
func (c *call) connectors() (List[ConnectorActivity], error) {
	if c.Host == nil {
		return List[ConnectorActivity]{}, unsupported("listing connectors")
	} else if err := c.needCluster(auth.Describe); err != nil {
		return List[ConnectorActivity]{}, err
	}
	expected := c.parameter("expect")
	v, err := c.viewWith(func(v *monitor.View) bool {
		return expected == "" || slices.ContainsFunc(v.Connectors, func(one diagnose.Connector) bool { return one.Name == expected })
	})
	if err != nil {
		return List[ConnectorActivity]{}, err
	}
	sums := map[string]ConnectorActivity{}
	c.dependsOn(v, diagnose.PartConnectors, diagnose.PartGroups)
	nodes, _ := fromNodes(c, v, diagnose.PartConnectors, c.Host.Tasks)
	for _, tasks := range nodes {
		for _, task := range tasks {
			sum := sums[task.Name]
			sums[task.Name] = ConnectorActivity{Records: sum.Records + task.Records, Read: sum.Read + task.Read, Skipped: sum.Skipped + task.Skipped}
		}
	}
	return whole(convert(v.Connectors, func(one *diagnose.Connector) ConnectorActivity {
		a := ConnectorActivity{Name: one.Name, Records: round(sums[one.Name].Records), Read: round(sums[one.Name].Read),
			Skipped: sums[one.Name].Skipped, Query: topicsOfQuery(one)}
		g := v.SinkGroup(one.Name)
		if one.Query != nil {
			g = v.Group(one.Query.Application)
		}
		if g != nil {
			p := g.Progress()
			if a.LagSeconds = seconds(p.Waiting); !p.LagUnknown {
				a.Lag, a.LagUpTo = &p.Lag, p.LagUpTo
			}
		}
		return a
	})), nil
}
