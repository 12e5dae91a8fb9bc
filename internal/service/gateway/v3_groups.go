package gateway

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// upper converts a name such as PreparingRebalance to PREPARING_REBALANCE.
func upper(name string) string {
	var b strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToUpper(r))
	}
	return b.String()
}

func (c *call) groupResource(g admin.Group) object {
	kind := "CLASSIC"
	if g.NewProtocol {
		kind = "CONSUMER"
	}
	return c.resource("ConsumerGroup", object{"consumer_group_id": g.Group, "is_simple": g.Type == "", "partition_assignor": g.Assignor, "state": upper(g.State),
		"type": kind, "is_mixed_consumer_group": false, "coordinator": c.link("brokers", strconv.Itoa(int(g.Coordinator))),
		"consumers":   c.link("consumer-groups", g.Group, "consumers"),
		"lag_summary": c.link("consumer-groups", g.Group, "lag-summary")}, "consumer-groups", g.Group)
}

// maxDescribed limits how many groups are described in one request.
const maxDescribed = 200

func (c *call) listGroups() error {
	groups, err := c.brokers.Groups.List(c.r.Context())
	if err != nil {
		return err
	}
	var names []string
	for _, g := range groups {
		if g.Type == "consumer" || g.Type == "" { // skip other types, such as Connect groups
			names = append(names, g.Group)
		}
	}
	return c.list("ConsumerGroup", func(yield func(object) bool) {
		for some := range slices.Chunk(names, maxDescribed) {
			described, err := c.brokers.Groups.DescribeGroups(c.r.Context(), some...)
			if err != nil {
				panic(http.ErrAbortHandler) // the response has begun, so it is too late to send an error status
			}
			for _, g := range described {
				if !yield(c.groupResource(g)) {
					return
				}
			}
		}
	})
}

// group returns the group that the URL path names, with its offsets.
func (c *call) group() (admin.Group, error) {
	return c.brokers.Groups.Describe(c.r.Context(), c.r.PathValue("group"))
}

func (c *call) getGroup() error {
	g, err := c.group()
	if err == nil {
		c.reply(http.StatusOK, c.groupResource(g))
	}
	return err
}

func (c *call) memberResource(g admin.Group, m admin.Member) object {
	path := []string{"consumer-groups", g.Group, "consumers", m.Member}
	return c.resource("Consumer", object{"consumer_group_id": g.Group, "consumer_id": m.Member, "instance_id": m.Instance, "client_id": m.Client,
		"assignments": c.link(append(path, "assignments")...)}, path...)
}

func (c *call) listMembers() error {
	g, err := c.group()
	if err != nil {
		return err
	}
	return c.list("Consumer", each(g.Members, func(m admin.Member) object { return c.memberResource(g, m) }))
}

// member returns the group and the member that the path names.
func (c *call) member() (g admin.Group, m admin.Member, err error) {
	if g, err = c.group(); err != nil {
		return g, m, err
	}
	id := c.r.PathValue("consumer")
	i := slices.IndexFunc(g.Members, func(m admin.Member) bool { return m.Member == id })
	if i < 0 {
		return g, m, httpapi.Errorf(http.StatusNotFound, "Consumer %s cannot be found.", id)
	}
	return g, g.Members[i], nil
}

func (c *call) getMember() error {
	g, m, err := c.member()
	if err == nil {
		c.reply(http.StatusOK, c.memberResource(g, m))
	}
	return err
}

func (c *call) listAssignments() error {
	g, m, err := c.member()
	if err != nil {
		return err
	}
	own := slices.DeleteFunc(g.Offsets, func(o admin.GroupOffset) bool { return o.Member != m.Member })
	return c.list("ConsumerAssignment", each(own, func(o admin.GroupOffset) object {
		partition := []string{o.Topic, "partitions", strconv.Itoa(int(o.Partition))}
		return c.resource("ConsumerAssignment", object{"consumer_group_id": g.Group, "consumer_id": m.Member, "topic_name": o.Topic, "partition_id": o.Partition,
			"partition": c.link(append([]string{"topics"}, partition...)...), "lag": c.link(append([]string{"consumer-groups", g.Group, "lags"}, partition...)...)},
			append([]string{"consumer-groups", g.Group, "consumers", m.Member, "assignments"}, partition...)...)
	}))
}

// instance returns a group member's instance ID, or nil.
func instance(g admin.Group, member string) *string {
	for _, m := range g.Members {
		if m.Member == member {
			return m.Instance
		}
	}
	return nil
}

// lags returns the group that the URL path names, with only its committed offsets. It fails if the lag of one that
// the request covers is unknown, because the API has no way to mark a result as incomplete.
func (c *call) lags() (admin.Group, error) {
	g, err := c.group()
	topic, partition := c.r.PathValue("topic"), c.r.PathValue("partition")
	for _, o := range g.Offsets {
		isWanted := topic == "" || o.Topic == topic && strconv.Itoa(int(o.Partition)) == partition
		if err == nil && isWanted && o.Committed != nil && o.Lag == nil {
			return g, httpapi.Errorf(http.StatusServiceUnavailable,
				"Consumer lag of partition %d of topic %s is unknown, because its leader has not answered.", o.Partition, o.Topic)
		}
	}
	g.Offsets = slices.DeleteFunc(g.Offsets, func(o admin.GroupOffset) bool { return o.Committed == nil || o.Lag == nil })
	return g, err
}

func (c *call) lagResource(g admin.Group, o admin.GroupOffset) object {
	return c.resource("ConsumerLag", object{"consumer_group_id": g.Group, "topic_name": o.Topic, "partition_id": o.Partition, "consumer_id": o.Member,
		"instance_id": instance(g, o.Member), "client_id": o.Client, "current_offset": *o.Committed, "log_end_offset": *o.End, "lag": *o.Lag},
		"consumer-groups", g.Group, "lags", o.Topic, "partitions", strconv.Itoa(int(o.Partition)))
}

func (c *call) listLags() error {
	g, err := c.lags()
	if err != nil {
		return err
	}
	return c.list("ConsumerLag", each(g.Offsets, func(o admin.GroupOffset) object { return c.lagResource(g, o) }))
}

func (c *call) getLag() error {
	g, err := c.lags()
	if err != nil {
		return err
	}
	topic, partition := c.r.PathValue("topic"), c.r.PathValue("partition")
	i := slices.IndexFunc(g.Offsets, func(o admin.GroupOffset) bool { return o.Topic == topic && strconv.Itoa(int(o.Partition)) == partition })
	if i < 0 {
		return httpapi.Errorf(http.StatusNotFound, "Consumer lag of partition %s of topic %s cannot be found.", partition, topic)
	}
	c.reply(http.StatusOK, c.lagResource(g, g.Offsets[i]))
	return nil
}

func (c *call) getLagSummary() error {
	g, err := c.lags()
	if err != nil {
		return err
	}
	if len(g.Offsets) == 0 {
		return httpapi.Errorf(http.StatusNotFound, "Consumer group lag summary for group %s cannot be found.", g.Group)
	}
	total := int64(0)
	for _, o := range g.Offsets {
		total += *o.Lag
	}
	worst := slices.MaxFunc(g.Offsets, func(a, b admin.GroupOffset) int { return int(min(max(*a.Lag-*b.Lag, -1), 1)) })
	c.reply(http.StatusOK, c.resource("ConsumerGroupLagSummary", object{"consumer_group_id": g.Group, "max_lag": *worst.Lag, "total_lag": total,
		"max_lag_consumer_id": worst.Member, "max_lag_instance_id": instance(g, worst.Member), "max_lag_client_id": worst.Client,
		"max_lag_topic_name": worst.Topic, "max_lag_partition_id": worst.Partition,
		"max_lag_consumer":  c.link("consumer-groups", g.Group, "consumers", worst.Member),
		"max_lag_partition": c.link("topics", worst.Topic, "partitions", strconv.Itoa(int(worst.Partition)))}, "consumer-groups", g.Group, "lag-summary"))
	return nil
}
