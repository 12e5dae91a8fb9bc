package console

import (
	"cmp"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// topTime is how long a request for the heaviest clients measures.
const topTime = 2 * time.Second

func (c *call) top() (admin.Top, error) {
	if err := c.needCluster(auth.Describe); err != nil {
		return admin.Top{}, err
	}
	limit, err := c.number("limit", 100, 1000)
	if err != nil {
		return admin.Top{}, err
	}
	query := wire.UsageQuery{
		ForMs: topTime.Milliseconds(),
		Sort:  cmp.Or(wire.Measure(c.parameter("measure")), wire.MeasureBytes),
		Only: wire.UsageKey{User: c.parameter("user"), ClientID: c.parameter("client_id"), Address: c.parameter("address"),
			Topic: c.parameter("topic")},
	}
	for name := range strings.SplitSeq(cmp.Or(c.parameter("group_by"), "user,client-id"), ",") {
		query.By = append(query.By, wire.Dimension(name))
	}
	if err := admin.CheckTopQuery(&query); err != nil {
		return admin.Top{}, invalid("", "%v", err)
	}
	if err := c.enter(c.waits, nil); err != nil {
		return admin.Top{}, err
	}
	brokers, err := c.connectEntered()
	if err != nil {
		return admin.Top{}, err
	}
	return brokers.Nodes.Top(c.ctx, query, limit)
}
